"""Shows how far a run is, in a notebook or on a terminal."""

import html
import sys
from typing import Any

BAR_CHARS = 30


def as_html(label: str, ended: int, total: int) -> str:
    return f'<progress value="{ended}" max="{total}"></progress> {html.escape(label)}: {ended} of {total}'


class Progress:
    """A bar that is drawn again in its place. Elsewhere it shows nothing."""

    def __init__(self, label: str, is_wanted: bool) -> None:
        self._label = label
        # Only a notebook has imported IPython and has a kernel.
        ipython = sys.modules.get("IPython")
        self._in_notebook = (
            is_wanted and bool(ipython) and hasattr(ipython and ipython.get_ipython(), "kernel")
        )
        self.is_visible = self._in_notebook or is_wanted and sys.stderr.isatty()
        self._display: Any = None
        self._is_drawn = False

    def show(self, ended: int, total: int) -> None:
        if self._in_notebook:
            data = {"text/html": as_html(self._label, ended, total)}
            if self._display is None:
                self._display = sys.modules["IPython.display"].display(data, raw=True, display_id=True)
            else:
                self._display.update(data, raw=True)
        elif self.is_visible:
            bar = "#" * (BAR_CHARS * ended // max(total, 1))
            print(
                f"\r{self._label} [{bar:-<{BAR_CHARS}}] {ended} of {total}",
                end="",
                file=sys.stderr,
                flush=True,
            )
            self._is_drawn = True

    def clear(self) -> None:
        if self._is_drawn:
            print("\r\x1b[K", end="", file=sys.stderr, flush=True)

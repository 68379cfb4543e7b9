"""Makes calls in this process, and says what has become of them."""

from __future__ import annotations

import atexit
import contextlib
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from typing import Any, NoReturn

from . import DIRECTORY, apart
from .masks import Masks

VERSION = "{}.{}".format(*sys.version_info)
#: How many new files a report names.
WRITTEN_MAX = 1000


def prepare(paths: list[str]) -> None:
    """Lets modules that have travelled be imported, and each printed line be in the logs at once."""
    sys.path[1:1] = map(os.path.abspath, paths)
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]


def make(
    version: str,
    load: Callable[[], tuple[Any, Any]],
    one_by_one: bool = False,
    masks: Masks | None = None,
    buffers: apart.Results | None = None,
) -> Iterator[tuple[dict[str, Any], bytes, bool]]:
    """Calls the function from `load` with each of its arguments, until one call raises.

    Yields once, or after each call: what has gone wrong, the pickled values with the exception, and
    whether more will follow. With `buffers`, the largest values are there instead of in the pickle.
    """
    if version != VERSION:
        yield {"version": VERSION}, b"", False
        return
    try:
        function, (arguments, kwargs) = load()
    except ImportError as error:
        yield {"missing": str(error)}, b"", False
        return
    except BaseException as error:
        yield {"unread": f"{type(error).__name__}: {error}"}, b"", False
        return

    groups = [[args] for args in arguments] if one_by_one else [arguments]
    for group in groups:
        head, data = _call(function, group, kwargs, masks, buffers)
        has_more = not head and group is not groups[-1]
        yield head, data, has_more
        if not has_more:
            return


def _call(
    function: Any, arguments: Any, kwargs: Any, masks: Masks | None, buffers: apart.Results | None
) -> tuple[dict[str, Any], bytes]:
    import cloudpickle

    head, values, raised = {}, [], b""
    try:
        for args in arguments:
            values.append(function(*args, **kwargs))
    except BaseException as error:
        head["raised"] = traceback.format_exc()
        if isinstance(error, ImportError):
            # Libraries often wrap the error in one with advice, which names no module.
            head["module"] = error.name or str(getattr(error.__context__, "name", None) or "")
        with contextlib.suppress(Exception):
            raised = (masks or Masks()).in_pickle(cloudpickle.dumps(error))
    try:
        if buffers is None:
            return head, cloudpickle.dumps((values, raised))
        # Not those of a chunk: the same bytes in many of its results would no longer be pickled once.
        if len(values) == 1:
            values = [apart.wrap(values[0])]
        return head, cloudpickle.dumps((values, raised), 5, buffers.keeps_in_pickle)
    except BaseException as error:
        return {"unsent": f"{type(error).__name__}: {error}"}, b""


def log(head: dict[str, Any], after: str = "") -> None:
    """Puts a failure into the logs, after all that the function has printed."""
    flush()
    if head:
        with contextlib.suppress(Exception):
            print(head.get("raised", head), end=f"\n{after}", file=sys.stderr, flush=True)


def flush() -> None:
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(Exception):
            stream.flush()


def leave(code: int) -> NoReturn:
    """Exits without waiting for threads that a function has left behind."""
    left = [one.name for one in threading.enumerate() if not one.daemon and one != threading.main_thread()]
    if not left:
        sys.exit(code)
    print(f"windlass: not waiting for the threads {', '.join(left)}", file=sys.stderr)
    atexit._run_exitfuncs()
    flush()
    os._exit(code)


#: So many directories are checked for new files after each call.
WATCHED_MAX = 8


class Written:
    """Finds the files that functions write in the directory of the task."""

    def __init__(self) -> None:
        self._root = os.getcwd()
        self._watched: list[str] = []
        self._before = self._list()
        self._stamps = self._stamp()
        self._known: list[str] = []
        self._look_at = 0.0

    def news(self) -> dict[str, list[str]]:
        """The names, if they have changed. Only the first file is worth more than a hundredth of the time."""
        begun = time.monotonic()
        if begun < self._look_at and (self._known or self._stamp() == self._stamps):
            return {}
        before, self._known = self._known, self.names()
        self._stamps = self._stamp()
        self._look_at = begun + 100 * (time.monotonic() - begun)
        return {} if self._known == before else {"written": self._known}

    def _stamp(self) -> list[int]:
        try:
            return [os.stat(path).st_mtime_ns for path in self._watched]
        except OSError:
            return []

    def names(self) -> list[str]:
        return sorted(name for name, _ in self._list() - self._before)[:WRITTEN_MAX]

    def _list(self) -> set[tuple[str, int]]:
        found = set()
        self._watched = []
        for directory, directories, names in os.walk(self._root):
            if len(self._watched) < WATCHED_MAX:
                self._watched.append(directory)
            directories[:] = [name for name in directories if name not in (DIRECTORY, "__pycache__")]
            for path in (os.path.join(directory, name) for name in names):
                with contextlib.suppress(OSError):
                    found.add((path[len(self._root) + 1 :], os.lstat(path).st_mtime_ns))
        return found

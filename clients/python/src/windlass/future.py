"""The future of a call."""

import concurrent.futures
import logging
import threading
from typing import TypeVar

from .errors import WindlassError
from .outcome import Outcome
from .run import Run

T = TypeVar("T")

#: Where the standard executors report what no caller receives.
LOGGER = logging.getLogger("concurrent.futures")


class Future(concurrent.futures.Future[T]):
    """A call on a node. Unlike other futures it can be canceled while it runs.

    `Executor.attach(future.id)` picks it up in another process.
    """

    def __init__(self, run: Run | None, index: int, is_chunk: bool) -> None:
        super().__init__()
        self._run = run
        self.index = index
        self._is_chunk = is_chunk
        self._has_started = False
        # For the base class it stays pending until it ends. Whoever takes this lock decides how.
        self._undecided = threading.Lock()

    @property
    def run(self) -> Run:
        """The run of the call, or of the warm worker that has got it."""
        if self._run is None:
            raise WindlassError("no worker received this call; `windlass why` shows why a worker waits")
        return self._run

    @property
    def id(self) -> str:
        return f"{self.run.id}/main[{self.index}]"

    def running(self) -> bool:
        return self._has_started and not self.done()

    def cancel(self) -> bool:
        if not self.done():
            self.run.cancel(f"main[{self.index}]", reason="its future was canceled")
            self._note_canceled()
        return self.cancelled()

    def _note_canceled(self) -> None:
        if self._undecided.acquire(blocking=False):
            super().cancel()
            self.set_running_or_notify_cancel()

    def _note_outcome(self, outcome: Outcome) -> None:
        if not self._undecided.acquire(blocking=False):
            return
        values, exception = outcome
        try:
            if self._is_chunk:
                self.set_result(outcome)  # type: ignore[arg-type]
            elif exception is not None:
                self.set_exception(exception)
            else:
                self.set_result(values[0])
        except SystemExit:
            # It would end only this thread, which other calls need.
            LOGGER.exception("exception calling callback for %r", self)

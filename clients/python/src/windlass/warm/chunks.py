"""Has one worker make the calls of a chunk, and says how far it got."""

from dataclasses import dataclass, field
from typing import Any

from .. import outcome
from ..errors import TimedOut
from ..remote import wire
from .pieces import Pickled
from .settings import Settings
from .worker import Ended, Overdue, Worker


@dataclass
class Tried:
    #: The results of the calls before the one that has failed.
    values: list[Any] = field(default_factory=list)
    error: BaseException | None = None
    may_repeat: bool = True
    is_canceled: bool = False
    #: The message of an import that has failed.
    missing: str | None = None
    #: False if that was before the function began.
    has_begun: bool = True
    #: The module that the function itself has tried to import, if that is known.
    module: str = ""


def try_chunk(worker: Worker, settings: Settings, call: Pickled | None, done: int) -> Tried:
    """Makes the calls after the first `done`. If they may be repeated, none of them runs any more."""
    if call is None:
        return Tried(is_canceled=True)
    tried = Tried()
    try:
        _collect(tried, worker, settings, call, done)
    except Exception as error:
        # Nobody can tell whether the call still runs.
        worker.doom = f"its executor has failed: {error}"
        tried.error, tried.may_repeat = error, False
    return tried


def _collect(tried: Tried, worker: Worker, settings: Settings, call: Pickled, done: int) -> None:
    kind = wire.CALL_EACH if settings.follows_each_call else wire.CALL
    try:
        for head, data, buffers in worker.ask(kind, call, settings.timeout_seconds, done):
            if tried.error is not None:
                continue
            values, tried.error = outcome.decode(worker.name, head, data, worker.versions, buffers)
            tried.values += values
            if "missing" in head:
                tried.missing, tried.has_begun = head["missing"], False
            elif isinstance(tried.error, ImportError):
                tried.missing = str(tried.error)
                tried.module = head.get("module", "")
            # After a result that cannot be unpickled here, the worker has gone on to the next calls.
            tried.may_repeat = tried.error is None or not head["more"]
    except Overdue:
        worker.doom = f"its call has taken longer than its timeout of {settings.timeout_seconds:g} s"
        worker.end()
        tried.error = tried.error or TimedOut(f"the call in {worker.name} has taken longer than its timeout")
    except Ended as ended:
        worker.doom = "its attempt has ended"
        tried.error = tried.error or ended.cause
        tried.is_canceled = ended.is_canceled
        if ended.is_canceled:
            tried.may_repeat = False

"""Turns an element that has ended into what its calls have returned and raised."""

import fnmatch
import json
import threading
import weakref
from collections.abc import Mapping, Sequence
from typing import Any

from . import notices, paths
from .errors import (
    CannotPickle,
    CannotStart,
    CannotUnpickle,
    NodeLost,
    OutOfMemory,
    ProcessDied,
    Refused,
    RemoteTraceback,
    ResultRemoved,
    TaskError,
    TimedOut,
)
from .jobs import CHANGED
from .remote.calling import VERSION
from .remote.once import OUTCOME
from .remote.wire import GOES_ON
from .run import Run

OTHER_PYTHON = "choose another interpreter with `python=` or `image=`"
#: How much of the end of stderr an error shows.
STDERR_BYTES = 2000
#: The exit codes of a container's init or a shell that cannot execute the interpreter.
NOT_EXECUTED = (126, 127)

#: The values, and the exception that has ended them.
Outcome = tuple[list[Any], BaseException | None]

_TOLD: weakref.WeakSet[Run] = weakref.WeakSet()
_TOLD_LOCK = threading.Lock()


def read(run: Run, element: dict[str, Any]) -> Outcome:
    if error := failure(element):
        return [], error
    attempt = element["attempts"][-1]
    try:
        line, _, data = run.read(OUTCOME, _select(element)).partition(b"\n")
    except Refused as refused:
        if refused.kind == "files-removed":
            return [], ResultRemoved(f"cannot read the result of {_name(element)}: {refused}")
        if (attempt["outcome"].get("artifacts") or {}).get("files") and refused.status != 404:
            raise
        return [], death(run, element, {})
    name, head = _name(element), json.loads(line)
    head.pop("imported", None)
    versions = head.pop("versions", {})
    notices.show_remote(attempt["node"], head.pop("warnings", ()))
    if written := head.pop("written", None):
        tell_of_written(run, name, written, _select(element))
    if not head and element["state"] != "succeeded":
        return [], TaskError(f"{name} has returned, but then failed: {_summary(element)}")
    return decode(name, head, data, versions)


def failure(element: dict[str, Any]) -> TaskError | None:
    """What has kept an element that has ended from starting or going on, if the cluster knows it."""
    name, attempt = _name(element), element["attempts"][-1] if element["attempts"] else {}
    ended = attempt.get("outcome") or {}
    if element["state"] == "timed_out":
        return TimedOut(f"{name} has taken longer than its timeout")
    if element["state"] == "lost":
        return NodeLost(f"{element['id']} was lost with the node {attempt.get('node')}")
    if element["state"] == "canceled":
        return TaskError(f"{name} was canceled")
    if element["state"] != "succeeded" and (ended.get("usage") or {}).get("out_of_memory"):
        return OutOfMemory(f"{name}: {_summary(element)}; ask for more with `memory=`")
    if not ended or ended["not_started"]:
        return CannotStart(f"{name}: {_summary(element)}" + (f"; {OTHER_PYTHON}" if ended else ""))
    return None


def death(run: Run, element: dict[str, Any], versions: Mapping[str, str]) -> TaskError:
    """The error for a process that has ended without an answer, with its last words."""
    name, output = _name(element), run.output(_select(element), follow=False)
    stderr = b"".join(one.data for one in output if one.stream == "stderr")
    tail = stderr[-STDERR_BYTES:].decode(errors="replace").rpartition(GOES_ON)[2]
    if element["attempts"][-1]["outcome"]["exit_code"] in NOT_EXECUTED:
        return CannotStart(f"{name}: {tail.strip() or _summary(element)}; {OTHER_PYTHON}")
    problem = f"{name} has ended without a result: {_summary(element)}\n{tail}".strip()
    return ProcessDied(problem + notices.differences(versions))


def tell_of_written(run: Run, name: str, written: list[str], select: str | None) -> None:
    """Says once for each run where the files of a function are, unless its caller has named them all."""
    if run in _TOLD:
        return
    task = run._first_task
    wanted = {*task.get("artifacts", ()), *task.get("optional_artifacts", ())} - {OUTCOME}
    if not wanted:
        _TOLD.add(run)
        return

    kept = {file["path"] for element in run.artifacts(select) for file in element["files"]}
    if dropped := sorted(set(written) - kept):
        hint = f"keep files with `Executor(artifacts=[{dropped[0]!r}])`, or write to a shared path"
        _tell_once(run, f"{name} has written {_some(dropped)}, which is deleted when it ends; {hint}")
    elif CHANGED in task.get("optional_artifacts", ()):
        hint = f"`windlass artifact get {run.id}` fetches what it has left"
        _tell_once(run, f"{name} has written {_some(written)} in a directory of its own; {hint}")


def account_for_written(run: Run, name: str, written: list[str]) -> NodeLost | None:
    """For a worker that has ended. Returns an error if files that were to be kept are lost with it."""
    wanted = run._first_task.get("optional_artifacts", ())
    patterns = [form for one in wanted for form in (one, f"{one}/*")]
    keeps_all = CHANGED in wanted or "." in wanted
    due = [path for path in written if keeps_all or any(fnmatch.fnmatch(path, one) for one in patterns)]
    element = next(run.elements())
    has_stored = element["state"] == "succeeded" or any(one["files"] for one in run.artifacts())
    if due and not has_stored:
        if element["state"] != "canceled":
            return NodeLost(f"{name} is lost with {_some(due)}, which finished calls have written")
        _tell_once(run, f"{name} was canceled, and has not kept {_some(due)}")
    elif due and element["state"] != "succeeded":
        hint = f"`windlass artifact get {run.id}` fetches what it has left"
        _tell_once(run, f"{name} has ended early after writing {_some(due)}; {hint}")
    else:
        tell_of_written(run, name, written, None)
    return None


def _tell_once(run: Run, text: str) -> None:
    """Several threads may have found something to tell while they were asking the node."""
    with _TOLD_LOCK:
        if run in _TOLD:
            return
        _TOLD.add(run)
    notices.warn(text)


def _some(files: list[str]) -> str:
    return ", ".join(f"`{path}`" for path in files[:3]) + (" and more" if files[3:] else "")


def _name(element: dict[str, Any]) -> str:
    attempts = element["attempts"]
    return f"{element['id']} on {attempts[-1]['node']}" if attempts else str(element["id"])


def _select(element: dict[str, Any]) -> str:
    return f"{element['task']}[{element['index']}]"


def _summary(element: dict[str, Any]) -> str:
    attempt = element["attempts"][-1] if element["attempts"] else {}
    return str(attempt.get("summary") or (element.get("because") or {}).get("reason") or element["state"])


def decode(
    name: str, head: dict[str, Any], data: bytes, versions: Mapping[str, str], buffers: Sequence[Any] = ()
) -> Outcome:
    """Reads an answer of the process `name`, which has imported packages with these versions."""

    def failed(kind: type[TaskError], problem: str) -> Outcome:
        return [], kind(problem + notices.differences(versions))

    if "version" in head:
        return [], CannotStart(f"{name} has Python {head['version']}, and this is {VERSION}; {OTHER_PYTHON}")
    if "missing" in head:
        hint = f"send it with `files=`, set PYTHONPATH with `env=`, or {OTHER_PYTHON}"
        return failed(CannotStart, f"{name}: {head['missing']}; {hint}")
    if "unread" in head:
        return failed(CannotUnpickle, f"{name} cannot unpickle its call: {head['unread']}")
    if "unsent" in head:
        return failed(CannotPickle, f"{name} returned a value that cannot be pickled: {head['unsent']}")

    # Unpickling runs foreign code. Even its `SystemExit` must not end the thread that others wait for.
    try:
        values, raised = paths.unpickle(data, buffers)
    except BaseException as error:
        return failed(CannotUnpickle, f"{name} returned a value that cannot be unpickled here: {error!r}")
    if "raised" not in head:
        return values, None

    try:
        exception: BaseException = paths.unpickle(raised)
    except BaseException:
        kind = CannotUnpickle if raised else CannotPickle
        exception = kind(f"{name} raised an unpicklable error: {head['raised'].splitlines()[-1]}")
    exception.__cause__ = RemoteTraceback(f"in {name}{notices.differences(versions)}\n{head['raised']}")
    return values, exception

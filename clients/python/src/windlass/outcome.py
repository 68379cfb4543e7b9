"""Turns an element that has ended into what its calls have returned and raised."""

import json
import pickle
import sys
from typing import Any

from . import remote
from .errors import CannotStart, NodeLost, OutOfMemory, RemoteTraceback, TaskError, TimedOut
from .run import Run

VERSION = "{}.{}".format(*sys.version_info)
OTHER_PYTHON = "choose another interpreter with `python=` or `image=`"
#: How much of the end of stderr an error shows.
STDERR_BYTES = 2000
#: The exit codes of a container's init or a shell that cannot execute the interpreter.
NOT_EXECUTED = (126, 127)

#: The values, and the exception that has ended them.
Outcome = tuple[list[Any], BaseException | None]


def read(run: Run, element: dict[str, Any]) -> Outcome:
    name, select = element["id"], f"{element['task']}[{element['index']}]"
    attempt = element["attempts"][-1] if element["attempts"] else {}
    ended = attempt.get("outcome") or {}
    summary = attempt.get("summary") or (element.get("because") or {}).get("reason") or element["state"]
    if element["state"] == "timed_out":
        return [], TimedOut(f"{name} has taken longer than its timeout")
    if element["state"] == "lost":
        return [], NodeLost(f"{name} was lost with the node {attempt.get('node')}")
    if element["state"] != "succeeded" and (ended.get("usage") or {}).get("out_of_memory"):
        return [], OutOfMemory(f"{name}: {summary}; ask for more with `memory=`")
    if not ended or ended["not_started"]:
        return [], CannotStart(f"{name}: {summary}" + (f"; {OTHER_PYTHON}" if ended else ""))
    if not (ended.get("artifacts") or {}).get("files"):
        stderr = b"".join(one.data for one in run.output(select, follow=False) if one.stream == "stderr")
        tail = stderr[-STDERR_BYTES:].decode(errors="replace")
        if ended["exit_code"] in NOT_EXECUTED:
            return [], CannotStart(f"{name}: {tail.strip() or summary}; {OTHER_PYTHON}")
        return [], TaskError(f"{name} has ended without a result: {summary}\n{tail}".strip())
    head, _, data = run.read(remote.OUTCOME, select).partition(b"\n")
    return _decode(f"{name} on {attempt['node']}", json.loads(head), data)


def _decode(name: str, head: dict[str, str], data: bytes) -> Outcome:
    if "version" in head:
        return [], CannotStart(f"{name} has Python {head['version']}, and this is {VERSION}; {OTHER_PYTHON}")
    if "missing" in head:
        hint = f"send it with `files=`, set PYTHONPATH with `env=`, or {OTHER_PYTHON}"
        return [], CannotStart(f"{name}: {head['missing']}; {hint}")
    if "unsent" in head:
        return [], TaskError(f"{name} has returned what cannot be pickled: {head['unsent']}")
    try:
        values, raised = pickle.loads(data)
    except Exception as error:
        return [], TaskError(f"{name} has returned what cannot be unpickled here: {error!r}")
    if "raised" not in head:
        return values, None
    try:
        exception: BaseException = pickle.loads(raised)
    except Exception:
        exception = TaskError(f"{name} has raised what cannot be pickled: {head['raised'].splitlines()[-1]}")
    exception.__cause__ = RemoteTraceback(f"in {name}\n{head['raised']}")
    return values, exception

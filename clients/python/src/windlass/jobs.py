"""Makes jobs in the schema of job files."""

import copy
import os
import re
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from . import paths
from .target import StrPath
from .transport import Transport
from .upload import uploaded

Job = dict[str, Any]

#: The options that belong to the job instead of its task.
OF_JOB = ("name", "namespace", "labels", "description", "on", "run_as", "retention")
#: The short names of options, each with the object and the field that it stands for.
SHORT = {"cpus": ("resources", "cpus"), "memory": ("resources", "memory"), "image": ("container", "image")}
WITH_DIRECTORY = ("files", "artifacts", "optional_artifacts")
#: Stands among the artifacts for all new and changed files.
CHANGED = "@changed"
#: That of a task which sets none.
DEFAULT_UMASK = "022"


def of_command(command: Sequence[StrPath], options: Mapping[str, Any]) -> Job:
    """A job with one task."""
    if isinstance(command, str):
        raise TypeError('a command is a list of words, such as ["sh", "-c", "make test"]')
    task = copy.deepcopy({name: value for name, value in options.items() if value is not None})
    job = {name: task.pop(name) for name in OF_JOB if name in task}
    for name, (within, field) in SHORT.items():
        if name in task:
            task.setdefault(within, {})[field] = task.pop(name)
    if "gpus" in task:
        task.setdefault("resources", {}).setdefault("counted", {})["gpu"] = task.pop("gpus")
    if task.get("files"):
        task = keeping_changes(task)
    words = [paths.text(word) if isinstance(word, os.PathLike) else str(word) for word in command]
    return {**job, "tasks": [{**task, "command": words}]}


def keeping_changes(options: Mapping[str, Any]) -> dict[str, Any]:
    """The options of a task in a temporary directory: unless they list artifacts, it keeps what it writes."""
    if options.get("artifacts") is None and options.get("optional_artifacts") is None:
        return {**options, "optional_artifacts": [CHANGED]}
    return dict(options)


def prepare(transport: Transport, given: Mapping[str, Any]) -> Job:
    """Does what the command line does for a job file: uploads its files, and lets it start here."""
    job = copy.deepcopy(dict(given))
    tasks = _tasks_and_defaults(job)
    has_directory = any(part.get(name) for part in [job, *tasks] for name in WITH_DIRECTORY)
    for part in [job, *tasks]:
        if part.get("files"):
            part["files"] = uploaded(transport, part["files"])
    defaults = job.get("defaults") or {}
    for task in [] if has_directory or "container" in defaults else tasks:
        if task is not defaults and "container" not in task:
            task["cwd"] = paths.working_directory(task.get("cwd") or defaults.get("cwd"))
    return job


def pass_on_umask(job: Job) -> None:
    """Gives the umask of this process to the tasks that set none, if it keeps files more private.

    An image has its own, and a task with any would no longer run on a processor.
    """
    umask = _umask()
    is_stricter = int(umask, 8) & ~int(DEFAULT_UMASK, 8)
    defaults = job.get("defaults") or {}
    if not is_stricter or "container" in defaults or "umask" in (defaults.get("process") or {}):
        return
    for task in _tasks_and_defaults(job):
        is_process = "container" not in task and ("command" in task or "script" in task)
        if task is not defaults and is_process:
            task["process"] = {"umask": umask, **(task.get("process") or {})}


def _umask() -> str:
    """`os.umask` tells it only by changing it, for all threads."""
    status = Path("/proc/self/status").read_bytes() if sys.platform == "linux" else b""
    found = re.search(rb"^Umask:\s0([0-7]{3})$", status, re.MULTILINE)
    return found[1].decode() if found else DEFAULT_UMASK


def _tasks_and_defaults(job: Job) -> list[dict[str, Any]]:
    lists = [job.get("tasks"), job.get("finally"), [job.get("defaults")]]
    return [task for some in lists if isinstance(some, list) for task in some if isinstance(task, dict)]

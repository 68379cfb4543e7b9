"""Checks the options of an executor, before any call is made."""

import re
from collections.abc import Mapping
from typing import Any

from . import jobs
from .client import Client

#: The fields of a task that the executor sets, or that would give it other elements.
RESERVED = {"command", "script", "array", "each", "each_node", "items", "fields", "matrix", "gang", "cwd"}
#: What has a meaning for a worker that makes many calls.
OF_WORKERS = {
    *jobs.OF_JOB,
    *jobs.SHORT,
    *("gpus", "resources", "limits", "container", "env", "secrets", "named_secrets", "process", "locks"),
    *("nodes", "placement", "priority", "preemptible", "pending_timeout", "start_timeout", "grace"),
    *("artifacts", "optional_artifacts", "timeout", "retries", "outlast"),
}
UNITS = {
    0.001: "ms msec millisecond milliseconds",
    1: "s sec secs second seconds",
    60: "m min mins minute minutes",
    3600: "h hr hrs hour hours",
    86400: "d day days",
    604800: "w week weeks",
}
SECONDS = {name: unit for unit, names in UNITS.items() for name in names.split()}


def check(client: Client, options: Mapping[str, Any], is_warm: bool) -> None:
    if reserved := RESERVED & options.keys():
        raise TypeError(f"an executor takes no {', '.join(sorted(reserved))}; use `Client.submit`")
    if "mp_context" in options:
        raise TypeError("an executor takes no mp_context; each of its processes is started anew")
    if counts := options.keys() & {"n_jobs", "n_workers", "processes"}:
        raise TypeError(f"an executor takes no {min(counts)}; write `max_workers`")
    if options:
        client._plan(jobs.of_command(["python"], options))
    if is_warm and (others := options.keys() - OF_WORKERS):
        raise TypeError(f"warm workers take no {', '.join(sorted(others))}; leave out that or `max_workers`")


def count(name: str, value: object, least: int) -> int:
    if not hasattr(value, "__index__") or isinstance(value, bool):
        raise TypeError(f"{name} is a whole number, not {value!r}")
    if (number := int(value.__index__())) < least:
        bound = "greater than 0" if least == 1 else f"at least {least}"
        raise ValueError(f"{name} must be {bound}")
    return number


def seconds(name: str, value: object) -> float:
    """Reads a duration, such as `1h30m`."""
    part = rf"([0-9]+(?:\.[0-9]+)?) ?({'|'.join(SECONDS)})(?![a-z]) ?"
    if not isinstance(value, str) or not re.fullmatch(f"(?:{part})+", value):
        raise TypeError(f'with `max_workers`, {name} is a duration such as "90s" or "1h30m", not {value!r}')
    return sum(float(amount) * SECONDS[unit] for amount, unit in re.findall(part, value))

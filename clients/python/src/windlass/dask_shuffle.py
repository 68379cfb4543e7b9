"""Keeps Dask from shuffling through the local disk, which loses the rows that other nodes have written.

Dask takes any executor for a pool on one machine. It chooses the method while it builds a graph, before it
calls the executor, so only its global configuration can prevent that. Any other graph is refused.
"""

import contextlib
import sys
import threading
from typing import Any

from .errors import WindlassError

SETTING = "dataframe.shuffle.method"
#: How the keys begin of the tasks that make the directory of a shuffle, for bags and for data frames.
DISK_KEYS = ("partd-", "zpartd-")

_LOCK = threading.RLock()
#: The executors that need the setting.
_HOLDERS: set[str] = set()
_RESTORE = contextlib.ExitStack()


def hold(executor: str) -> None:
    """Lets Dask shuffle with tasks until `release`, if it is imported and the user has not chosen."""
    config = getattr(sys.modules.get("dask"), "config", None)
    with _LOCK:
        _HOLDERS.add(executor)
        # With a cluster of its own, Dask has a better default, which uses no local disk either.
        if config and not config.get(SETTING, None) and config.get("scheduler", None) != "dask.distributed":
            config.set({SETTING: "tasks"})
            _RESTORE.callback(_unset, config)


def release(executor: str) -> None:
    with _LOCK:
        _HOLDERS.discard(executor)
        if not _HOLDERS:
            _RESTORE.close()


def _unset(config: Any) -> None:
    if config.get(SETTING, None) == "tasks":
        config.set({SETTING: None})


def refuse_disk(function: object, args: tuple[Any, ...]) -> None:
    """Raises if a call is the beginning of a shuffle through the disk."""
    if not args or function is not getattr(sys.modules.get("dask.local"), "batch_execute_tasks", None):
        return
    for key, *_ in args[0]:
        name = key[0] if isinstance(key, tuple) and key else key
        if str(name).startswith(DISK_KEYS):
            raise WindlassError(
                "Dask would shuffle through the local disk, and lose the rows of other nodes and of workers "
                f'that end; call `dask.config.set({{"{SETTING}": "tasks"}})` before you build the bag or '
                'data frame, and do not ask for the shuffle "disk"'
            )

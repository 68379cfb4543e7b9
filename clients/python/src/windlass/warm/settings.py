"""The options that an executor with `max_workers` applies itself."""

import math
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from ..options import count, seconds

#: Each has a thread here, and one of the 512 connections to ports that a node serves.
WORKERS_MAX = 256
#: An initializer without effect, which still shows whether the worker can make calls.
NOTHING: Callable[..., object] = tuple


@dataclass(frozen=True)
class Settings:
    max_workers: int
    initializer: Callable[..., object]
    initargs: tuple[Any, ...]
    calls_max: float
    idle_seconds: float
    #: For each call, like `retries`.
    timeout_seconds: float
    retries: int

    @property
    def follows_each_call(self) -> bool:
        """Whether the client has to know which call of a chunk is running."""
        return self.retries > 0 or self.timeout_seconds < math.inf

    @classmethod
    def of(
        cls,
        max_workers: int | None,
        initializer: Callable[..., object] | None,
        initargs: Iterable[Any],
        max_tasks_per_child: int | None,
        idle_timeout: str | None,
        options: Mapping[str, Any],
    ) -> "Settings | None":
        """None without `max_workers`."""
        initargs, timeout = tuple(initargs), options.get("timeout")
        if initargs and initializer is None:
            raise TypeError("initargs needs `initializer`")
        if max_workers is None:
            given = {
                "initializer": initializer,
                "max_tasks_per_child": max_tasks_per_child,
                "idle_timeout": idle_timeout,
            }
            for name in (name for name, value in given.items() if value is not None):
                raise TypeError(f"{name} needs `max_workers`; without it each call has a process of its own")
            return None
        if count("max_workers", max_workers, 1) > WORKERS_MAX:
            raise ValueError(f"max_workers must be at most {WORKERS_MAX}; for more, use `map` without it")
        if initializer is not None and not callable(initializer):
            raise TypeError("initializer must be a callable")
        return cls(
            int(max_workers),
            NOTHING if initializer is None else initializer,
            initargs,
            math.inf if max_tasks_per_child is None else count("max_tasks_per_child", max_tasks_per_child, 1),
            seconds("idle_timeout", "1m" if idle_timeout is None else idle_timeout),
            math.inf if timeout in (None, 0, "0") else seconds("timeout", timeout) or math.inf,
            count("with `max_workers`, retries", options.get("retries") or 0, 0),
        )

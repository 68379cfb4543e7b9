"""Runs functions on a cluster."""

import concurrent.futures
import contextlib
import itertools
import os
import secrets
import sys
import threading
import time
import uuid
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, ParamSpec, TypeVar

from . import dask_shuffle, jobs, paths
from .bundle import Bundle
from .client import Client
from .future import Future
from .options import check
from .progress import Progress
from .runner import LABEL, Chunk, Runner, Setup
from .runs import Runs
from .target import StrPath
from .warm.pool import Pool
from .warm.settings import Settings

P = ParamSpec("P")
T = TypeVar("T")

#: How often the bar of a `map` is drawn.
DRAW_SECONDS = 0.25


class Executor(concurrent.futures.Executor):
    """Runs calls on any node: each in a run of its own, or with `max_workers` on workers that stay warm.

    The node runs `python`, by default the path of this interpreter, or with `image` its `python3`.
    It may also be a command, such as `["uv", "run", "python"]`.
    `files` are uploaded, and can be imported. All other options are those of `Client.submit`.
    `Executor(4)` is short for `Executor(max_workers=4)`.
    """

    def __init__(
        self,
        client: Client | int | None = None,
        *,
        max_workers: int | None = None,
        initializer: Callable[..., object] | None = None,
        initargs: Iterable[Any] = (),
        max_tasks_per_child: int | None = None,
        idle_timeout: str | None = None,
        python: StrPath | Sequence[StrPath] | None = None,
        files: Sequence[StrPath] = (),
        progress: bool = True,
        **options: Any,
    ) -> None:
        if isinstance(client, int) and max_workers is None:
            client, max_workers = None, client
        if not isinstance(client, Client | None):
            raise TypeError(f"the first argument is a `Client`, such as `Client(node)`, not {client!r}")
        if isinstance(files, str | os.PathLike):
            raise TypeError("`files` is a list of paths")
        client = client or Client()
        warm = Settings.of(max_workers, initializer, initargs, max_tasks_per_child, idle_timeout, options)
        check(client, options, is_warm=warm is not None)
        options = jobs.keeping_changes(options)
        in_container = options.get("image") or options.get("container")
        # Forked processes hash strings alike, and Dask's shuffles rely on it. An image may have its own seed.
        if not in_container or "dask" in sys.modules:
            options["env"] = {"PYTHONHASHSEED": str(secrets.randbits(32)), **(options.get("env") or {})}
        python = python or ("python3" if in_container else paths.interpreter())
        command = [python] if isinstance(python, str | os.PathLike) else python
        setup = Setup(
            client,
            [paths.text(word) for word in command],
            Bundle(client._transport, files),
            {**options, "labels": {**(options.get("labels") or {}), LABEL: str(uuid.uuid4())}},
        )
        self._runs = Runs(setup)
        self._runner: Runner = Pool(setup, warm) if warm else self._runs
        self._thread_name = setup.thread_name
        self._progress = progress
        self._follows_each_call = warm is not None and warm.follows_each_call
        #: How many calls Dask and joblib submit at once.
        self._calls_at_once = warm.max_workers if warm else 1024
        dask_shuffle.hold(self._thread_name)
        self._release_dask = weakref.finalize(self, dask_shuffle.release, self._thread_name)

    @property
    def _max_workers(self) -> int:
        """Dask reads this before it plans a computation, and may have been imported only now."""
        if self._release_dask.alive:
            dask_shuffle.hold(self._thread_name)
        return self._calls_at_once

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Calls a function."""
        dask_shuffle.refuse_disk(fn, args)
        return self._runner.submit(fn, [([args], kwargs)], is_map=False)[0]

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int = 1,
    ) -> Iterator[T]:
        """Calls a function for all arguments, `chunksize` at a time. Without workers it is one array.

        All calls use the `files` as they are now.
        """
        if chunksize < 1:
            raise ValueError("chunksize must be at least 1")
        calls = zip(*iterables, strict=False)
        chunks: list[Chunk] = []
        while arguments := list(itertools.islice(calls, chunksize)):
            chunks.append((arguments, {}))
        if not chunks:
            return iter(())

        deadline = None if timeout is None else time.monotonic() + timeout
        futures = self._runner.submit(fn, chunks, is_map=True, pinned=self._runner.pin_files())
        return self._values(futures, deadline)

    def attach(self, future_id: str) -> Future[Any]:
        """Reconnects to a call of `submit` by its `future.id`, also from another process."""
        return self._runs.attach(future_id)

    def joblib(self) -> contextlib.AbstractContextManager[object]:
        """In this `with` block, joblib and scikit-learn's `n_jobs` run their work here."""
        from .joblib_backend import configure  # Most users do not have joblib.

        return configure(self._runner, self._calls_at_once, self._follows_each_call)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Takes no more calls. `cancel_futures` cancels also those that run.

        It raises `NodeLost` if a warm worker was lost with files that its calls have written.
        """
        self._release_dask()
        # In the callback of a future, it would wait for its own thread.
        in_callback = threading.current_thread().name.startswith(self._thread_name)
        # The warm workers come last, since they may raise.
        for runner in dict.fromkeys([self._runs, self._runner]):
            unfinished = runner.close()
            if cancel_futures:
                runner.cancel(unfinished)
            if wait and not in_callback:
                runner.join()
            else:
                threading.Thread(target=runner.join, daemon=True).start()

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        try:
            self.shutdown(cancel_futures=kind is KeyboardInterrupt)
        except KeyboardInterrupt:
            if kind is not KeyboardInterrupt:
                self.shutdown(cancel_futures=True)
            raise

    def _values(self, futures: list[Future[Any]], deadline: float | None) -> Iterator[Any]:
        label = f"run {futures[0].run.id}" if self._runner is self._runs else "map"
        bar, total, draw_at = Progress(label, self._progress), len(futures), 0.0
        futures.reverse()
        try:
            while futures:
                while bar.is_visible and not futures[-1].done() and (deadline is None or _left(deadline)):
                    if time.monotonic() >= draw_at:
                        bar.show(total - sum(not future.done() for future in futures), total)
                        draw_at = time.monotonic() + DRAW_SECONDS
                    concurrent.futures.wait(futures[-1:], min(_left(deadline) or DRAW_SECONDS, DRAW_SECONDS))
                values, exception = futures[-1].result(_left(deadline))
                futures.pop()
                # Keeps no reference to a value that the caller has received.
                values.reverse()
                while values:
                    yield values.pop()
                if exception is not None:
                    raise exception
            bar.show(total, total)
        finally:
            bar.clear()
            self._runner.cancel(futures)


def _left(deadline: float | None) -> float | None:
    return None if deadline is None else max(deadline - time.monotonic(), 0)

"""Gives calls to warm workers, and starts and ends those as the calls need.

Each of up to `max_workers` places has a thread, which starts a worker and gives it one call at a time.
"""

import atexit
import collections
import contextlib
import itertools
import math
import os
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any

from .. import notices, outcome
from ..errors import CannotStart, InitializerFailed, NodeLost, WindlassError
from ..future import LOGGER, Future
from ..remote import wire
from ..runner import Call, Setup
from .chunks import Tried, try_chunk
from .pieces import Parts, Pieces
from .settings import NOTHING, Settings
from .worker import LOOK_SECONDS, Ended, Worker

#: After a worker could not start, the pool makes do with the others for so long.
BACKOFF_SECONDS = 30.0
#: How long to wait for workers when all calls are canceled. Without a node, they end by themselves.
CANCEL_SECONDS = 5.0


class _Waiting(Future[Any]):
    def __init__(self, pool: "Pool", parts: Parts, version: int, is_chunk: bool) -> None:
        super().__init__(None, 0, is_chunk)
        self._pool = pool
        #: Empty once it is canceled or has ended.
        self._parts = parts
        self._version = version
        #: The results of the calls of its chunk that have succeeded, and the failures of the next one.
        self._values: list[Any] = []
        self._failures = 0
        self._worker: Worker | None = None

    def cancel(self) -> bool:
        self._pool.cancel([self])
        return self.cancelled()


class Pool:
    def __init__(self, setup: Setup, settings: Settings) -> None:
        self._setup = setup
        self._settings = settings
        self._pieces = Pieces()
        self._initializer = self._pieces.pickle(settings.initializer, [(settings.initargs, {})])
        self._process = os.getpid()
        self._lock = threading.RLock()
        self._queue: collections.OrderedDict[_Waiting, None] = collections.OrderedDict()
        self._running: set[_Waiting] = set()
        self._places: set[int] = set()
        self._initializing: set[Worker] = set()
        #: What wakes each place that waits for a call.
        self._idle: dict[int, threading.Condition] = {}
        #: Wakes those who wait for something else.
        self._changed = threading.Condition(self._lock)
        self._grow_at = 0.0
        self._is_closed = False
        self._leave_at: float | None = None
        self._broken: Exception | None = None
        _POOLS.add(self)

    def submit(self, fn: Callable[..., Any], chunks: list[list[Call]], is_map: bool) -> list[Future[Any]]:
        if os.getpid() != self._process:
            raise RuntimeError("warm workers serve only the process that has made their executor")
        version = self._setup.bundle.version()
        futures = [_Waiting(self, self._pieces.pickle(fn, chunk), version, is_map) for chunk in chunks]
        with self._lock:
            if self._broken:
                raise self._broken
            if self._is_closed:
                raise RuntimeError("cannot schedule new futures after shutdown")
            for future in futures:
                self._queue[future] = None
            self._wake()
            self._grow()
        return list(futures)

    def cancel(self, futures: list[Future[Any]]) -> None:
        """A call that runs is stopped with its worker."""
        own = [future for future in futures if isinstance(future, _Waiting) and not future.done()]
        with self._lock:
            workers = [future._worker for future in own if future._worker]
            for future in own:
                self._queue.pop(future, None)
                future._parts = []
            if self._is_closed and not self._queue:
                workers += self._initializing
                if self._leave_at is None and not any(future._parts for future in self._running):
                    self._leave_at = time.monotonic() + CANCEL_SECONDS
            for worker in workers:
                worker.doom = "its call was canceled"
            self._changed.notify_all()
        for worker in workers:
            threading.Thread(target=_stop, args=(worker,), name="windlass-cancel", daemon=True).start()
        for future in own:
            future._note_canceled()

    def close(self) -> list[Future[Any]]:
        with self._lock:
            self._is_closed = True
            for waking in (*self._idle.values(), self._changed):
                waking.notify_all()
            return [*self._queue, *self._running]

    def join(self) -> None:
        with self._lock:
            self._changed.wait_for(lambda: not self._places or self._leave_at is not None)
            self._changed.wait_for(lambda: not self._places, max((self._leave_at or 0) - time.monotonic(), 0))

    def _wake(self) -> None:
        """Always the first one, so that those which are not needed stay idle and end."""
        if self._queue and self._idle:
            self._idle.pop(min(self._idle)).notify()
        elif self._is_closed and not self._queue:
            self._changed.notify_all()

    def _grow(self) -> None:
        while len(self._places) < min(self._calls(), self._settings.max_workers):
            if self._places and time.monotonic() < self._grow_at:
                return
            place = next(number for number in itertools.count() if number not in self._places)
            threading.Thread(
                target=self._keep, args=(place,), name=self._setup.thread_name, daemon=True
            ).start()
            self._places.add(place)

    def _calls(self) -> int:
        return len(self._queue) + len(self._running)

    def _keep(self, place: int) -> None:
        """Runs one worker after the other, while there are calls for this place."""
        while True:
            with self._lock:
                self._wake()
                if self._calls() < len(self._places):
                    self._places.remove(place)
                    return self._changed.notify_all()
            try:
                self._run_worker(place)
            except Exception as error:
                return self._give_up(place, error)

    def _give_up(self, place: int, error: Exception) -> None:
        """The calls that wait fail, unless there are other workers for them."""
        if isinstance(error, InitializerFailed) and not self._broken:
            LOGGER.critical("Exception in initializer:", exc_info=error)
        with self._lock:
            self._grow_at = time.monotonic() + BACKOFF_SECONDS
            if isinstance(error, InitializerFailed):
                self._broken = error
                self.close()
            goes_on = len(self._places) > 1 and not self._broken
            failed = [] if goes_on else list(self._queue)
            for future in failed:
                del self._queue[future]
            self._places.remove(place)
            self._wake()
            self._changed.notify_all()
        for future in failed:
            future._parts = []
            future._note_outcome(([], error))
        if goes_on:
            notices.warn(f"the executor continues with one worker less: {error}")

    def _run_worker(self, place: int) -> None:
        worker = Worker(self._setup)
        try:
            if self._wait_for_start(worker) and self._initialize(worker):
                with contextlib.suppress(Ended):
                    self._serve(place, worker)
        finally:
            # If no node answers, it ends by itself.
            with contextlib.suppress(WindlassError):
                worker.end()

    def _wait_for_start(self, worker: Worker) -> bool:
        """False if the worker is no longer needed, or is lost or canceled."""
        needed_at = time.monotonic()

        def pause(seconds: float) -> bool:
            nonlocal needed_at
            with self._lock:
                if self._changed.wait_for(lambda: self._is_closed and not self._queue, seconds):
                    return False
                needed_at = time.monotonic() if self._queue else needed_at
                return bool(self._queue) or time.monotonic() < needed_at + self._settings.idle_seconds

        try:
            return worker.wait_for_start(pause)
        except Ended as ended:
            if ended.is_canceled or isinstance(ended.cause, NodeLost):
                return False
            raise ended.cause from None

    def _initialize(self, worker: Worker) -> bool:
        with self._lock:
            if self._is_closed and not self._queue:
                return True
            self._initializing.add(worker)
        try:
            [(head, data)] = worker.ask(wire.INITIALIZE, self._initializer, math.inf)
            _, error = outcome.decode(worker.name, head, data, worker.versions)
        except Ended as ended:
            if worker.doom or ended.is_canceled or isinstance(ended.cause, NodeLost):
                return False
            error = ended.cause
        finally:
            with self._lock:
                self._initializing.remove(worker)
        if error and (isinstance(error, CannotStart) or self._settings.initializer is NOTHING):
            raise error
        if error:
            raise InitializerFailed(f"the initializer has failed in {worker.name}: {error!r}") from error
        return True

    def _serve(self, place: int, worker: Worker) -> None:
        calls = 0
        while calls < self._settings.calls_max and (future := self._take(place, worker, is_new=not calls)):
            self._call(worker, future)
            calls += 1
        if not worker.doom:
            worker.stop()

    def _take(self, place: int, worker: Worker, is_new: bool) -> _Waiting | None:
        """Waits for a call. None if the worker should end."""
        until = time.monotonic() + self._settings.idle_seconds
        while worker.is_fit():
            with self._lock:
                if self._queue:
                    if next(iter(self._queue))._version > worker.version or (worker.is_old() and not is_new):
                        self._wake()
                        return None
                    future, _ = self._queue.popitem(last=False)
                    future._worker, future._run, future._has_started = worker, worker.run, True
                    self._running.add(future)
                    self._wake()
                    self._grow()
                    return future
                if self._is_closed or (left := until - time.monotonic()) <= 0:
                    return None
                self._idle[place] = waking = threading.Condition(self._lock)
                waking.wait(min(left, LOOK_SECONDS))
                self._idle.pop(place, None)
        return None

    def _call(self, worker: Worker, future: _Waiting) -> None:
        result = try_chunk(worker, self._settings, future._parts, done=len(future._values))
        if result.values:
            future._values += result.values
            future._failures = 0
            result.values.clear()

        with self._lock:
            self._running.remove(future)
            future._worker = None
            if self._should_repeat(future, result) and future._parts and not self._broken:
                future._has_started = False
                self._queue[future] = None
                return self._queue.move_to_end(future, last=False)
            future._parts = []
        if result.is_canceled:
            future._note_canceled()
        else:
            future._note_outcome((future._values, result.error))

    def _should_repeat(self, future: _Waiting, result: Tried) -> bool:
        if result.error is None or not result.may_repeat:
            return False
        future._failures += 1
        return future._failures <= self._settings.retries


def _stop(worker: Worker) -> None:
    with contextlib.suppress(WindlassError):
        worker.run.cancel(reason=worker.doom)


_POOLS: weakref.WeakSet[Pool] = weakref.WeakSet()


@atexit.register
def _finish() -> None:
    """As with other executors, a program ends when its calls have. Ctrl-C cancels them."""
    own = [pool for pool in _POOLS if pool._process == os.getpid()]
    try:
        for pool in own:
            pool.close()
        for pool in own:
            pool.join()
    except KeyboardInterrupt:
        for pool in own:
            pool.cancel(pool.close())

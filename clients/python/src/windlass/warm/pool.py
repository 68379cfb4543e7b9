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
from ..bundle import Upload
from ..copies import Pickler
from ..errors import CannotStart, InitializerFailed, NodeLost, ProcessDied, WindlassError
from ..future import LOGGER, Future
from ..remote import wire
from ..runner import Chunk, MakePickler, Setup
from .chunks import Tried, try_chunk
from .faults import Faults
from .pieces import Pickled, Pieces
from .settings import NOTHING, Settings
from .worker import LOOK_SECONDS, Ended, Worker, other_nodes

#: After a worker could not start, the pool makes do with the others for so long.
BACKOFF_SECONDS = 30.0
#: How long to wait for workers when all calls are canceled. Without a node, they end by themselves.
CANCEL_SECONDS = 5.0
#: On how many nodes in a row a place tries to start a worker.
STARTS_MAX = 3
#: How long a call that one node cannot import waits for a worker that has no node yet.
PLACING_SECONDS = 10.0


class _Waiting(Future[Any]):
    def __init__(
        self, pool: "Pool", function: str, call: Pickled, files: Upload | int, is_chunk: bool
    ) -> None:
        super().__init__(None, 0, is_chunk)
        self._pool = pool
        self._function = function
        #: None once it is canceled or has ended.
        self._call: Pickled | None = call
        #: The only upload that it may use, or the oldest version.
        self._files = files
        #: The results of the calls of its chunk that have succeeded, and the failures of the next one.
        self._values: list[Any] = []
        self._failures = 0
        self._worker: Worker | None = None

    def cancel(self) -> bool:
        self._pool.cancel([self])
        return self.cancelled()

    def _accepts(self, files: Upload) -> bool:
        if isinstance(self._files, Upload):
            return files == self._files
        return files.version >= self._files


class Pool:
    def __init__(self, setup: Setup, settings: Settings) -> None:
        self._setup = setup
        self._settings = settings
        self._pieces = Pieces()
        self._initializer = self._pieces.pickle(settings.initializer, ([settings.initargs], {}), Pickler)
        self._process = os.getpid()
        self._lock = threading.RLock()
        self._queue: collections.OrderedDict[_Waiting, None] = collections.OrderedDict()
        self._running: set[_Waiting] = set()
        #: Each with its worker, or None just before it has one.
        self._places: dict[int, Worker | None] = {}
        self._faults = Faults()
        self._degraded: dict[str, str] = {}
        self._initializing: set[Worker] = set()
        #: What wakes each place that waits for a call.
        self._idle: dict[int, threading.Condition] = {}
        #: Wakes those who wait for something else.
        self._changed = threading.Condition(self._lock)
        self._grow_at = 0.0
        self._is_closed = False
        self._leave_at: float | None = None
        self._broken: Exception | None = None
        #: The first worker that has taken written files with it.
        self._loss: NodeLost | None = None
        _POOLS.add(self)

    def submit(
        self,
        fn: Callable[..., Any],
        chunks: list[Chunk],
        is_map: bool,
        pickler: MakePickler = Pickler,
        pinned: Upload | None = None,
    ) -> list[Future[Any]]:
        self._refuse_other_process()
        # Pinning single calls too would take an upload and a worker for each, if a log among the files grows.
        files = pinned or self._setup.bundle.version()
        name = _identify(fn)
        futures = [
            _Waiting(self, name, self._pieces.pickle(fn, chunk, pickler), files, is_map) for chunk in chunks
        ]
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

    def pin_files(self) -> Upload:
        self._refuse_other_process()
        return self._setup.bundle.upload()

    def cancel(self, futures: list[Future[Any]]) -> None:
        """A call that runs is stopped with its worker."""
        own = [future for future in futures if isinstance(future, _Waiting) and not future.done()]
        with self._lock:
            workers = [future._worker for future in own if future._worker]
            for future in own:
                self._queue.pop(future, None)
                future._call = None
            if self._is_closed and not self._queue:
                workers += self._initializing
                if self._leave_at is None and not any(future._call for future in self._running):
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
            loss, self._loss = self._loss, None
        if loss:
            raise loss

    def _refuse_other_process(self) -> None:
        if os.getpid() != self._process:
            raise RuntimeError("warm workers serve only the process that has made their executor")

    def _wake(self) -> None:
        """Always the first one, so that those which are not needed stay idle and end."""
        if self._queue and self._idle:
            place = next((place for place in sorted(self._idle) if not self._is_paused(place)), None)
            if place is not None:
                self._idle.pop(place).notify()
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
            self._places[place] = None

    def _calls(self) -> int:
        return len(self._queue) + len(self._running)

    def _nodes(self) -> set[str]:
        """The nodes of the workers. An empty name stands for a worker that may get a node soon."""
        recently = time.monotonic() - PLACING_SECONDS
        nodes = set()
        for worker in self._places.values():
            if worker is None:
                nodes.add("")
            elif worker.node or worker.submitted_at > recently:
                nodes.add(worker.node)
        return nodes

    def _is_paused(self, place: int) -> bool:
        """Whether its worker leaves the calls to workers on better nodes."""
        worker = self._places[place]
        now = time.monotonic()
        if worker is None or not self._faults.has(worker.node, now):
            return False
        return any(not self._faults.has(node, now) for node in self._nodes())

    def _prolong_suspicions(self) -> None:
        for future in self._running:
            if future._worker:
                self._faults.note_running(future._worker.node, future._function, time.monotonic())

    def _keep(self, place: int) -> None:
        """Runs one worker after the other, while there are calls for this place."""
        failed_starts = 0
        while True:
            with self._lock:
                self._places[place] = None
                self._wake()
                if self._calls() < sum(not self._is_paused(one) for one in self._places):
                    del self._places[place]
                    return self._changed.notify_all()
            try:
                self._run_worker(place)
                failed_starts = 0
            except Exception as error:
                failed_starts += 1
                if not self._avoid_node(place, error) or failed_starts == STARTS_MAX:
                    return self._give_up(place, error)
                notices.warn(f"the executor tries another node: {error}")

    def _avoid_node(self, place: int, error: Exception) -> bool:
        """Notes that the worker of a place could not start. Returns whether another node is worth a try."""
        with self._lock:
            worker = self._places[place]
            if worker is None or not worker.node or not _may_be_fault_of_node(error):
                return False
            self._faults.note_failed_start(worker.node, str(error), time.monotonic())
            avoided = self._faults.confirmed(time.monotonic())
        with contextlib.suppress(Exception):
            return bool(other_nodes(self._setup, avoided))
        return False

    def _give_up(self, place: int, error: Exception) -> None:
        """The calls that wait fail, unless there are other workers for them."""
        with self._lock:
            del self._places[place]
            self._grow_at = time.monotonic() + BACKOFF_SECONDS
            others_may_succeed = self._places and _may_be_fault_of_node(error)
            if isinstance(error, InitializerFailed) and not others_may_succeed and not self._broken:
                LOGGER.critical("Exception in initializer:", exc_info=error)
                self._broken = error
                self.close()
            goes_on = bool(self._places) and not self._broken
            if goes_on:
                notices.warn(f"the executor continues with one worker less: {error}")
            failed = [] if goes_on else list(self._queue)
            for future in failed:
                del self._queue[future]
            self._wake()
            self._changed.notify_all()
        for future in failed:
            future._call = None
            future._note_outcome(([], error))

    def _files_for_next_call(self) -> Upload:
        with self._lock:
            future = next(itertools.chain(self._queue, self._running), None)
        if future and isinstance(future._files, Upload):
            return self._setup.bundle.renew(future._files)
        return self._setup.bundle.upload()

    def _run_worker(self, place: int) -> None:
        with self._lock:
            avoided = self._faults.confirmed(time.monotonic())
        worker = Worker(self._setup, self._files_for_next_call(), avoided, self._degraded)
        with self._lock:
            self._places[place] = worker
        try:
            if self._wait_for_start(worker) and self._initialize(worker):
                with contextlib.suppress(Ended):
                    self._serve(place, worker)
        finally:
            # If no node answers, it ends by itself.
            with contextlib.suppress(WindlassError):
                worker.end()
                if loss := worker.account_for_files():
                    with self._lock:
                        self._loss = self._loss or loss
                    notices.warn(str(loss))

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
            [(head, data, _)] = worker.ask(wire.INITIALIZE, self._initializer, math.inf)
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
        with self._lock:
            self._faults.note_start(worker.node)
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
                if self._is_paused(place):
                    self._prolong_suspicions()
                    self._wake()
                    # It is replaced on another node, unless it is here because there was no other.
                    if worker.node in self._faults.confirmed(time.monotonic()) - worker.avoided:
                        return None
                elif self._queue:
                    has_right_files = next(iter(self._queue))._accepts(worker.files)
                    if not has_right_files or (worker.is_old() and not is_new):
                        self._wake()
                        return None
                    future, _ = self._queue.popitem(last=False)
                    future._worker, future._run, future._has_started = worker, worker.run, True
                    self._running.add(future)
                    self._wake()
                    self._grow()
                    return future
                left = until - time.monotonic()
                if not self._queue and (self._is_closed or left <= 0):
                    return None
                self._idle[place] = waking = threading.Condition(self._lock)
                waking.wait(LOOK_SECONDS if self._queue else min(left, LOOK_SECONDS))
                self._idle.pop(place, None)
        return None

    def _call(self, worker: Worker, future: _Waiting) -> None:
        result = try_chunk(worker, self._settings, future._call, done=len(future._values))
        if result.values:
            future._values += result.values
            future._failures = 0
            result.values.clear()
        if result.error is None and not result.is_canceled:
            with self._lock:
                warnings = self._faults.note_success(
                    worker.node, future._function, time.monotonic(), worker.modules
                )
            for warning in warnings:
                notices.warn(warning)

        with self._lock:
            self._running.remove(future)
            future._worker = None
            if self._should_repeat(worker, future, result) and future._call and not self._broken:
                future._has_started = False
                self._queue[future] = None
                return self._queue.move_to_end(future, last=False)
            future._call = None
        if result.is_canceled:
            future._note_canceled()
        else:
            future._note_outcome((future._values, result.error))

    def _should_repeat(self, worker: Worker, future: _Waiting, result: Tried) -> bool:
        if result.error is None or not result.may_repeat:
            return False
        if result.missing is not None:
            # The next calls may not need what a function imports, so they wait for no worker without a node.
            nodes = self._nodes() - {""} if result.has_begun else self._nodes()
            others_may_succeed = self._faults.note_failed_import(
                worker.node, result.missing, future._function, nodes, time.monotonic(), result.module
            )
            if others_may_succeed and not result.has_begun:
                return True
        future._failures += 1
        return future._failures <= self._settings.retries


def _identify(function: object) -> str:
    """Tells functions apart without keeping them alive, even lambdas and versions of a notebook's cell."""
    name = getattr(function, "__qualname__", type(function))
    return f"{name} {id(getattr(function, '__code__', None))}"


def _may_be_fault_of_node(error: Exception) -> bool:
    """Whether a worker that has failed to start with this error might start elsewhere."""
    if isinstance(error, InitializerFailed):
        return isinstance(error.__cause__, ImportError)
    return isinstance(error, CannotStart | ProcessDied)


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
            # It has been warned of, and an exception would not change the exit code here.
            with contextlib.suppress(NodeLost):
                pool.join()
    except KeyboardInterrupt:
        for pool in own:
            pool.cancel(pool.close())

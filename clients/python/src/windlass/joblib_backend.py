"""Lets joblib, and with it scikit-learn, run its work on an executor."""

import concurrent.futures
import contextlib
import io
import uuid
import weakref
from collections.abc import Callable
from typing import Any

import joblib
from joblib.parallel import AutoBatchingMixin, BatchedCalls, ParallelBackendBase

from . import copies, joblib_calls
from .bundle import Upload
from .errors import WindlassError
from .memmaps import Memmaps
from .runner import Chunk, Runner


def configure(
    runner: Runner, workers: int, splits_batches: bool
) -> contextlib.AbstractContextManager[object]:
    if not hasattr(ParallelBackendBase, "submit"):
        raise WindlassError(f"joblib {joblib.__version__} is too old; install 1.5 or newer")
    config: contextlib.AbstractContextManager[object]
    config = joblib.parallel_config(_Backend(runner, workers, splits_batches))
    return config


class _Backend(AutoBatchingMixin, ParallelBackendBase):  # type: ignore[misc]
    supports_retrieve_callback = True

    def __init__(self, runner: Runner, workers: int, splits_batches: bool) -> None:
        super().__init__()
        self._runner = runner
        self._max_workers = workers
        #: Whether a batch becomes a chunk, in which each call has its own retries and timeout.
        self._splits_batches = splits_batches
        #: Each with its `Parallel`.
        self._futures: dict[Any, object] = {}
        self._memmaps: weakref.WeakKeyDictionary[Any, Memmaps] = weakref.WeakKeyDictionary()
        #: By `Parallel`.
        self._initializers: weakref.WeakKeyDictionary[Any, joblib_calls.Initializer] = (
            weakref.WeakKeyDictionary()
        )
        #: The files that all batches of a `Parallel` use.
        self._pinned: weakref.WeakKeyDictionary[Any, Upload] = weakref.WeakKeyDictionary()

    def configure(self, n_jobs: int = 1, parallel: Any = None, **options: Any) -> Any:
        # joblib calls this once for a `with Parallel()` block. `start_call` would be too often: a search by
        # successive halving calls its `Parallel` for each round.
        if parallel in self._pinned:
            del self._pinned[parallel]

        options = {**self.backend_kwargs, **options}
        if function := options.get("initializer"):
            # Apart from the calls, so that its memmaps are read-only: later writes would not come back.
            pickled = io.BytesIO()
            copies.Pickler(pickled, 5).dump((function, options.get("initargs", ())))
            self._initializers[parallel] = str(uuid.uuid4()), pickled.getvalue()
        return super().configure(n_jobs, parallel, **options)

    def effective_n_jobs(self, n_jobs: int | None) -> int:
        if n_jobs == 0:
            raise ValueError("n_jobs == 0 in Parallel has no meaning")
        if n_jobs is None or n_jobs > 0:
            return n_jobs or 1
        # With 1, joblib would do the work in this process.
        return max(self._max_workers + 1 + n_jobs, 2)

    def submit(self, func: Any, callback: Callable[[Any], object] | None = None) -> Any:
        parallel = getattr(callback, "parallel", self.parallel)
        initializer = self._initializers.get(parallel)
        batches = [func]
        if self._splits_batches:
            nested = self.get_nested_backend()
            batches = [BatchedCalls([item], nested) for item in func.items]
        memmaps = Memmaps()
        chunk: Chunk = [(batch, memmaps.tracked, initializer) for batch in batches], {}

        future: concurrent.futures.Future[Any]
        try:
            if parallel not in self._pinned:
                self._pinned[parallel] = self._runner.pin_files()
            [future] = self._runner.submit(
                joblib_calls.call,
                [chunk],
                is_map=True,
                pickler=memmaps.pickler,
                pinned=self._pinned[parallel],
            )
        except Exception as error:
            # joblib submits from callbacks too, where nobody would see it.
            future = concurrent.futures.Future()
            future.set_exception(error)
        self._memmaps[future] = memmaps
        self._futures[future] = parallel
        future.add_done_callback(self._futures.pop)
        if callback:
            future.add_done_callback(callback)
        return future

    def retrieve_result_callback(self, future: concurrent.futures.Future[Any]) -> Any:
        results, exception = future.result()
        memmaps = self._memmaps.pop(future)
        for _, writes in results:
            memmaps.apply(writes)
        if exception is not None:
            raise exception
        return [value for values, _ in results for value in values]

    def abort_everything(self, ensure_ready: bool = True) -> None:
        # Several may share this back end, and joblib does not say which one has failed.
        futures = self._futures.copy().items()
        self._runner.cancel([future for future, parallel in futures if getattr(parallel, "_aborting", True)])

    def terminate(self) -> None:
        self.reset_batch_stats()

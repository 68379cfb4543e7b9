"""Lets joblib, and with it scikit-learn, run its work on an executor."""

import concurrent.futures
import contextlib
from collections.abc import Callable
from typing import Any

import joblib
from joblib.parallel import AutoBatchingMixin, ParallelBackendBase

from .errors import WindlassError

Cancel = Callable[[list[Any]], None]


def configure(
    executor: concurrent.futures.Executor, workers: int, cancel: Cancel
) -> contextlib.AbstractContextManager[object]:
    if not hasattr(ParallelBackendBase, "submit"):
        raise WindlassError(f"joblib {joblib.__version__} is too old; install 1.5 or newer")
    config: contextlib.AbstractContextManager[object]
    config = joblib.parallel_config(_Backend(executor, workers, cancel))
    return config


class _Backend(AutoBatchingMixin, ParallelBackendBase):  # type: ignore[misc]
    supports_retrieve_callback = True

    def __init__(self, executor: concurrent.futures.Executor, workers: int, cancel: Cancel) -> None:
        super().__init__()
        self._executor = executor
        self._workers = workers
        self._cancel = cancel
        #: Each with its `Parallel`.
        self._futures: dict[concurrent.futures.Future[Any], object] = {}

    def effective_n_jobs(self, n_jobs: int | None) -> int:
        if n_jobs == 0:
            raise ValueError("n_jobs == 0 in Parallel has no meaning")
        if n_jobs is None or n_jobs > 0:
            return n_jobs or 1
        # With 1, joblib would do the work in this process.
        return max(self._workers + 1 + n_jobs, 2)

    def submit(self, func: Callable[[], Any], callback: Callable[[Any], object] | None = None) -> Any:
        future: concurrent.futures.Future[Any]
        try:
            future = self._executor.submit(func)
        except Exception as error:
            # joblib submits from callbacks too, where nobody would see it.
            future = concurrent.futures.Future()
            future.set_exception(error)
        self._futures[future] = getattr(callback, "parallel", None)
        future.add_done_callback(self._futures.pop)
        if callback:
            future.add_done_callback(callback)
        return future

    def retrieve_result_callback(self, future: concurrent.futures.Future[Any]) -> Any:
        return future.result()

    def abort_everything(self, ensure_ready: bool = True) -> None:
        # Several may share this back end, and joblib does not say which one has failed.
        futures = self._futures.copy().items()
        self._cancel([future for future, parallel in futures if getattr(parallel, "_aborting", True)])

    def terminate(self) -> None:
        self.reset_batch_stats()

"""Runs functions on a cluster."""

import concurrent.futures
import itertools
import re
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

import cloudpickle

from . import remote
from .client import Client
from .errors import WindlassError
from .future import Future
from .outcome import VERSION
from .progress import Progress
from .target import StrPath
from .upload import Files, destination, gather, upload
from .watcher import Watcher

P = ParamSpec("P")
T = TypeVar("T")

LABEL = "python-executor"
#: A cluster that is short of space keeps an unused upload for 15 minutes.
UPLOAD_SECONDS = 600
#: The fields of a task that the executor sets, or that would give it other elements.
RESERVED = {"command", "script", "array", "each", "matrix", "gang", "cwd", "artifacts", "optional_artifacts"}

Call = tuple[tuple[Any, ...], Mapping[str, Any]]


class Executor(concurrent.futures.Executor):
    """Runs each call in a process of its own, on any node.

    The node runs `python`, by default the path of this interpreter, or with `image` its `python3`.
    `files` travel along and can be imported. All other options are those of `Client.submit`.
    """

    #: How many calls Dask submits at once.
    _max_workers = 1024

    def __init__(
        self,
        client: Client | None = None,
        *,
        python: StrPath | None = None,
        files: Sequence[StrPath] = (),
        progress: bool = True,
        **options: Any,
    ) -> None:
        if reserved := RESERVED & options.keys():
            raise TypeError(f"an executor takes no {', '.join(sorted(reserved))}; use `Client.submit`")
        if isinstance(files, str):
            raise TypeError("`files` is a list of paths")
        self._client = client or Client()
        self._id = str(uuid.uuid4())
        self._options = {**options, "labels": {**options.get("labels", {}), LABEL: self._id}}
        in_container = options.get("image") or options.get("container")
        python = python or ("python3" if in_container else sys.executable)
        paths = [
            str(destination(one) if _holds_modules(Path(one)) else destination(one).parent) for one in files
        ]
        self._command = [python, f"{remote.DIRECTORY}/main.py", VERSION, *dict.fromkeys([".", *paths])]
        self._files = {name: path for one in files for name, path in gather(one).items()}
        self._progress = progress
        self._lock = threading.RLock()
        self._uploaded: tuple[float, dict[str, str]] | None = None
        self._own: Watcher | None = None
        self._watchers: list[Watcher] = []
        self._is_shut_down = False

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Calls a function in a run of its own."""
        return self._submit(fn, [[(args, kwargs)]], is_map=False)[0]

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int = 1,
    ) -> Iterator[T]:
        """Calls a function for all arguments in one array, whose elements make `chunksize` calls each."""
        if chunksize < 1:
            raise ValueError("chunksize must be at least 1")
        calls: Iterator[Call] = ((args, {}) for args in zip(*iterables, strict=False))
        chunks = list(iter(lambda: list(itertools.islice(calls, chunksize)), []))
        deadline = None if timeout is None else time.monotonic() + timeout
        return self._values(self._submit(fn, chunks, is_map=True), deadline) if chunks else iter(())

    def attach(self, future_id: str) -> Future[Any]:
        """The future with this `id`, which `submit` has returned to the same owner in any process."""
        found = re.fullmatch(r"([0-9]+)/main\[0\]", future_id)
        if not found:
            raise WindlassError(f"`{future_id}` is not the id of a future, such as `812/main[0]`")
        run = self._client.run(found[1])
        status = run.status()
        # Unpickling runs whatever the author of the result wants.
        if status["owner"] != self._client.owner:
            raise WindlassError(
                f"run {run.id} belongs to `{status['owner']}`, so its result is not unpickled"
            )
        if LABEL not in status["labels"] or status["elements"] != 1:
            raise WindlassError(f"run {run.id} is not from `Executor.submit`")
        future: Future[Any] = Future(run, 0, is_chunk=False)
        watcher = self._new_watcher(f"/runs/{run.id}/events", {})
        watcher.add(run, [future], may_have_ended=True)
        future.add_done_callback(lambda _: watcher.close())
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Takes no more calls. `cancel_futures` cancels also those that run."""
        with self._lock:
            self._is_shut_down = True
        unfinished = [future for watcher in self._watchers for future in watcher.unfinished()]
        if cancel_futures:
            _cancel(unfinished)
        if wait:
            self._close_after(unfinished)
        else:
            threading.Thread(target=self._close_after, args=(unfinished,), daemon=True).start()

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self.shutdown(cancel_futures=kind is KeyboardInterrupt)

    def _close_after(self, futures: list[Future[Any]]) -> None:
        concurrent.futures.wait(futures)
        for watcher in self._watchers:
            watcher.close()

    def _new_watcher(self, path: str, query: Mapping[str, object]) -> Watcher:
        with self._lock:
            if self._is_shut_down:
                raise RuntimeError("cannot schedule new futures after shutdown")
            self._watchers.append(Watcher(self._client._transport, path, query))
            return self._watchers[-1]

    def _submit(self, fn: Callable[..., Any], chunks: list[list[Call]], is_map: bool) -> list[Future[Any]]:
        calls = remote.pack([cloudpickle.dumps(part) for part in (fn, *chunks)])
        transport = self._client._transport
        with self._lock:
            if self._is_shut_down or not self._own or self._own.failure:
                self._own = self._new_watcher("/events", {"label": f"{LABEL}={self._id}"})
            if not self._uploaded or time.monotonic() > self._uploaded[0] + UPLOAD_SECONDS:
                self._uploaded = time.monotonic(), upload(transport, {**self._files, **_runtime()})
            watcher, common = self._own, self._uploaded[1]
        run = self._client.submit(
            self._command,
            **self._options,
            files=[common, upload(transport, {remote.CALLS: calls})],
            optional_artifacts=[remote.OUTCOME],
            array=f"0-{len(chunks) - 1}",
        )
        futures: list[Future[Any]] = [Future(run, index, is_map) for index in range(len(chunks))]
        watcher.add(run, futures)
        return futures

    def _values(self, futures: list[Future[Any]], deadline: float | None) -> Iterator[Any]:
        bar, total = Progress(f"run {futures[0].run.id}", self._progress), len(futures)
        futures.reverse()
        try:
            while futures:
                while bar.is_visible and not futures[-1].done() and (deadline is None or _left(deadline)):
                    bar.show(total - sum(not future.done() for future in futures), total)
                    concurrent.futures.wait(futures[-1:], min(_left(deadline) or 0.5, 0.5))
                values, exception = futures[-1].result(_left(deadline))
                futures.pop()
                yield from values
                if exception is not None:
                    raise exception
            bar.show(total, total)
        finally:
            bar.clear()
            _cancel(futures)


def _left(deadline: float | None) -> float | None:
    return None if deadline is None else max(deadline - time.monotonic(), 0)


def _cancel(futures: list[Future[Any]]) -> None:
    """Cancels whole runs, with one request each."""
    unfinished = [future for future in futures if not future.done()]
    for run in {future.run for future in unfinished}:
        run.cancel(reason="its futures were canceled")
    for future in unfinished:
        future._note_canceled()


def _holds_modules(path: Path) -> bool:
    """Whether it belongs on `sys.path` itself, unlike a module or a package."""
    return path.suffix in (".zip", ".whl") or path.is_dir() and not (path / "__init__.py").exists()


def _runtime() -> Files:
    """The script for the node, and the very cloudpickle that has pickled the calls."""
    modules = Path(cloudpickle.__file__).parent.glob("*.py")
    files = {f"{remote.DIRECTORY}/cloudpickle/{module.name}": module for module in modules}
    return {**files, f"{remote.DIRECTORY}/main.py": Path(remote.__file__)}

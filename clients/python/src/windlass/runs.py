"""Makes each call a run, which outlives its caller."""

import concurrent.futures
import io
import re
import threading
from collections.abc import Callable, Mapping
from typing import Any

from .bundle import MAIN, Upload
from .copies import Pickler
from .errors import WindlassError
from .future import Future
from .remote import calling, once
from .runner import LABEL, WORKER_LABEL, Chunk, MakePickler, Setup
from .transport import Transport
from .upload import upload, upload_items
from .watcher import Watcher

#: The field of the items of a `map`. It must occur in no option, where the node would replace it.
CHUNK_FIELD = "python_chunk"
#: An upload has at most 200,000 entries, and each element needs two directories and a file.
UPLOAD_ELEMENTS_MAX = 65_000


class Runs:
    def __init__(self, setup: Setup) -> None:
        self._setup = setup
        self._client = setup.client
        self._lock = threading.RLock()
        self._own: Watcher | None = None
        self._watchers: list[Watcher] = []
        self._is_closed = False

    def submit(
        self,
        fn: Callable[..., Any],
        chunks: list[Chunk],
        is_map: bool,
        pickler: MakePickler = Pickler,
        pinned: Upload | None = None,
    ) -> list[Future[Any]]:
        function = _pickle(pickler, fn)
        arguments = [_pickle(pickler, chunk) for chunk in chunks]
        bundle, options = self._setup.bundle, self._setup.options
        with self._lock:
            if self._is_closed or not self._own or self._own.failure:
                self._own = self._new_watcher("/events", {"label": f"{LABEL}={options['labels'][LABEL]}"})
            watcher = self._own
        files = bundle.renew(pinned) if pinned else bundle.upload()
        indices, fields = _upload_calls(self._client._transport, function, arguments)
        fields["files"].insert(0, files.entry)
        run = self._client.submit(
            [*self._setup.python, MAIN, "once", calling.VERSION, _secret_variables(options), *bundle.paths],
            **{**options, "optional_artifacts": [*(options.get("optional_artifacts") or ()), once.OUTCOME]},
            **fields,
            array=f"{indices[0]}-{indices[-1]}",
        )
        futures: list[Future[Any]] = [Future(run, index, is_map) for index in indices]
        watcher.add(run, futures)
        return futures

    def pin_files(self) -> Upload:
        return self._setup.bundle.upload()

    def attach(self, future_id: str) -> Future[Any]:
        found = re.fullmatch(r"([0-9]+)/main\[([0-9]+)\]", str(future_id))
        if not found:
            raise WindlassError(f"`{future_id}` is not the id of a future, such as `812/main[0]`")
        run = self._client.run(found[1])
        status = run.status()
        # Unpickling runs whatever the author of the result wants.
        if status["owner"] != self._client.owner:
            raise WindlassError(
                f"run {run.id} belongs to `{status['owner']}`, so its result is not unpickled"
            )
        if WORKER_LABEL in status["labels"]:
            raise WindlassError(f"run {run.id} is a warm worker, whose results only its own executor gets")
        if LABEL not in status["labels"] or status["elements"] != 1 or found[2] != "0":
            raise WindlassError(f"`{future_id}` is not from `Executor.submit`; a `map` cannot be attached")
        future: Future[Any] = Future(run, 0, is_chunk=False)
        watcher = self._new_watcher(f"/runs/{run.id}/events", {})
        watcher.add(run, [future], may_have_ended=True)
        future.add_done_callback(lambda _: watcher.close())
        return future

    def cancel(self, futures: list[Future[Any]]) -> None:
        """Cancels whole runs, with one request each."""
        unfinished = [future for future in futures if not future.done()]
        for run in {future.run for future in unfinished}:
            run.cancel(reason="its futures were canceled")
        for future in unfinished:
            future._note_canceled()

    def close(self) -> list[Future[Any]]:
        with self._lock:
            self._is_closed = True
        return [future for watcher in self._watchers for future in watcher.unfinished()]

    def join(self) -> None:
        concurrent.futures.wait(self.close())
        for watcher in self._watchers:
            watcher.close()

    def _new_watcher(self, path: str, query: Mapping[str, object]) -> Watcher:
        with self._lock:
            if self._is_closed:
                raise RuntimeError("cannot schedule new futures after shutdown")
            self._watchers.append(Watcher(self._client._transport, path, query, self._setup.thread_name))
            return self._watchers[-1]


def _upload_calls(
    transport: Transport, function: bytes, arguments: list[bytes]
) -> tuple[range, dict[str, Any]]:
    """Returns the indices of the elements, and the fields of a task that give each only its own arguments."""
    if len(arguments) == 1:
        both = upload(transport, {once.FUNCTION: function, once.ARGUMENTS: arguments[0]})
        return range(1), {"files": [both]}

    # An upload is split among the elements if its path has a placeholder. That needs items, which begin at 1.
    indices = range(1, len(arguments) + 1)
    items = upload_items(transport, [{CHUNK_FIELD: index} for index in indices])
    files = [upload(transport, {once.FUNCTION: function})]
    for start in range(0, len(indices), UPLOAD_ELEMENTS_MAX):
        some = indices[start : start + UPLOAD_ELEMENTS_MAX]
        tree = upload(transport, {f"{index}/{once.ARGUMENTS}": arguments[index - 1] for index in some})
        files.append({"path": f"arguments-{{{CHUNK_FIELD}}}={once.ARGUMENTS}", **tree})
    return indices, {"files": files, "items": items, "fields": [CHUNK_FIELD]}


def _pickle(pickler: MakePickler, value: object) -> bytes:
    file = io.BytesIO()
    pickler(file, 5).dump(value)
    return file.getvalue()


def _secret_variables(options: Mapping[str, Any]) -> str:
    """The variables in which the task gets secrets, separated by commas."""
    given = [*(options.get("secrets") or ()), *(options.get("named_secrets") or ())]
    return ",".join(one.partition("=")[0] for one in given)

"""Ends futures, by one stream of events for any number of them."""

import contextlib
import threading
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from . import outcome
from .errors import Refused
from .future import Future
from .run import FINAL_STATES, Run
from .transport import Request, Stop, Transport

#: How many outcomes are fetched at once.
FETCHERS = 4
KINDS = ("started", "attempt_ended", "elements_ended")


class Watcher:
    """Watches the runs that `path` and `query` select, from now on."""

    def __init__(self, transport: Transport, path: str, query: Mapping[str, object], name: str) -> None:
        self._transport = transport
        self._path = path
        self._query = {**query, "kind": KINDS}
        self._stop = Stop()
        self._lock = threading.Lock()
        self._futures: dict[int, dict[int, Future[Any]]] = {}
        #: Runs whose events came before the answer to their submission.
        self._early: set[int] = set()
        #: Whether events were missed, which may be those of a run that is just being submitted.
        self._has_gaps = False
        #: Why no more events come.
        self.failure: Exception | None = None
        self._fetchers = ThreadPoolExecutor(FETCHERS, f"{name}-fetch")
        threading.Thread(target=self._watch, args=(self._index(),), name=f"{name}-watch", daemon=True).start()

    def add(self, run: Run, futures: list[Future[Any]], *, may_have_ended: bool = False) -> None:
        with self._lock:
            self._futures[run.id] = {future.index: future for future in futures}
            is_late = may_have_ended or self._has_gaps or run.id in self._early
            self._early.discard(run.id)
        for future in futures:
            future.add_done_callback(self._forget)
        if self.failure:
            _fail(futures, self.failure)
        elif is_late:
            self._fetch(run, None)

    def unfinished(self) -> list[Future[Any]]:
        with self._lock:
            return [future for futures in self._futures.values() for future in futures.values()]

    def close(self) -> None:
        self._stop.set()
        self._fetchers.shutdown(wait=False)

    def _forget(self, future: Any) -> None:
        with self._lock:
            futures = self._futures[future.run.id]
            del futures[future.index]
            if not futures:
                del self._futures[future.run.id]

    def _index(self) -> int:
        return int(self._transport.get("/cluster")["applied_index"])

    def _watch(self, after: int) -> None:
        try:
            while not self._stop.is_set:
                try:
                    request = Request("GET", self._path, self._query, {"last-event-id": str(after)})
                    for _, event in self._transport.events(request, self._stop):
                        self._note(event)
                except Refused as refused:
                    if refused.kind != "too-old":
                        raise
                    self._has_gaps = True
                    after = self._index()
                    for run in {future.run for future in self.unfinished()}:
                        self._fetch(run, None)
        except Exception as error:
            self.failure = error
            _fail(self.unfinished(), error)

    def _note(self, event: dict[str, Any]) -> None:
        with self._lock:
            known = self._futures.get(event["run"])
            if known is None:
                self._early.add(event["run"])
                return
            indices = (index for first, last in event["elements"] for index in range(first, last + 1))
            futures = [known[index] for index in indices if index in known]
        for future in futures:
            future._has_started = event["kind"] == "started"
            if event["state"] in FINAL_STATES:
                self._fetch(future.run, f"main[{future.index}]")

    def _fetch(self, run: Run, select: str | None) -> None:
        # Nobody waits for it once the watcher is closed.
        with contextlib.suppress(RuntimeError):
            self._fetchers.submit(self._look, run, select)

    def _look(self, run: Run, select: str | None) -> None:
        with self._lock:
            futures = self._futures.get(run.id, {})
        try:
            for element in run.elements(select):
                if (future := futures.get(element["index"])) is not None:
                    _update(future, element)
        except Exception as error:
            _fail([future for future in self.unfinished() if future.run is run], error)


def _update(future: Future[Any], element: dict[str, Any]) -> None:
    future._has_started |= element["state"] == "running"
    if element["state"] == "canceled":
        future._note_canceled()
    elif element["state"] in FINAL_STATES:
        try:
            future._note_outcome(outcome.read(future.run, element))
        except Refused as refused:
            _fail([future], refused)


def _fail(futures: Iterable[Future[Any]], error: Exception) -> None:
    for future in futures:
        future._note_outcome(([], error))

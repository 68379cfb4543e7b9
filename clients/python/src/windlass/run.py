"""One run: its end, output, results and artifacts."""

import base64
import contextlib
import filecmp
import functools
import http.client
import json
import math
import time
import uuid
import warnings
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, BinaryIO

from .errors import Refused, WindlassError
from .progress import Progress, as_html
from .target import StrPath
from .transport import Request, Stop, Transport
from .upload import uploaded

#: How long one request waits for the end.
WAIT_SECONDS = 20
PIECE_BYTES = 1 << 20
FINAL_STATES = ("succeeded", "failed", "timed_out", "canceled", "lost", "dead", "skipped", "upstream_failed")

#: The change time of each file that this process has downloaded. A loop may use one name for many artifacts.
_SAVED: dict[Path, int] = {}


@dataclass(frozen=True)
class End:
    """How a run has ended. It is true if the run has succeeded."""

    state: str
    exit_code: int
    summary: str

    def __bool__(self) -> bool:
        return self.state == "succeeded"


@dataclass(frozen=True)
class Output:
    """A piece of output, which may end anywhere in a line.

    Its stream is `stdout`, `stderr`, or `mark` for a note of Windlass.
    """

    task: str
    index: int
    attempt: int
    stream: str
    data: bytes


class Run:
    """A run. `select` names a part of it, such as `main[3-7]`, or is the `id` of one of its elements."""

    def __init__(self, transport: Transport, number: int, actor: str | None, *, is_new: bool = False) -> None:
        self.id = number
        # The clock of the cluster may differ from the one that local files go by.
        self._submitted = time.time() if is_new else None
        self._transport = transport
        self._actor = actor
        self._path = f"/runs/{number}"

    def __repr__(self) -> str:
        return f"<windlass.Run {self.id}>"

    def _repr_html_(self) -> str:
        status = self.status()
        ended = sum(status["counts"].get(state, 0) for state in FINAL_STATES)
        return as_html(f"run {self.id}, {status['state']}", ended, status["elements"])

    def status(self) -> dict[str, Any]:
        """The run as in `windlass ps --json`, with its `state` and its `counts` of elements."""
        return dict(self._transport.get(self._path)["run"])

    @functools.cached_property
    def _first_task(self) -> dict[str, Any]:
        return dict(self._transport.get(self._path)["job"]["tasks"][0])

    def wait(self, timeout: float | None = None, *, progress: bool = True) -> End:
        """Waits for the end. After `timeout` seconds it raises `TimeoutError`, and the run goes on."""
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        bar = Progress(f"run {self.id}", progress)
        try:
            while True:
                left = max(deadline - time.monotonic(), 0)
                seconds = math.ceil(min(left, 1 if bar.is_visible else WAIT_SECONDS))
                request = Request("GET", f"{self._path}/wait", {"timeout": seconds}, turn_deadline=deadline)
                try:
                    waited = self._transport.call(request, json.load)
                except Refused as refused:
                    if not refused.retry_after:
                        raise
                    # The node has asked for a pause that ends after the deadline.
                    time.sleep(max(deadline - time.monotonic(), 0))
                    problem = f"run {self.id} was not seen to end within {timeout} s: the node is overloaded"
                    raise TimeoutError(problem) from refused
                bar.show(waited["elements_ended"], waited["elements"])
                if ended := waited["ended"]:
                    return End(ended["run"]["state"], ended["exit_code"], ended["summary"])
                if time.monotonic() >= deadline:
                    raise TimeoutError(f"run {self.id} has not ended within {timeout} s")
        finally:
            bar.clear()

    def output(self, select: str | None = None, *, follow: bool = True) -> Iterator[Output]:
        """Yields the output from its beginning. With `follow`, it waits for more until the run ends."""
        query = {"select": self._part(select), "follow": str(follow).lower()}
        request = Request("GET", f"{self._path}/output", query)
        # The node cannot resume the output of many attempts, and then sends all of it again.
        ends: dict[tuple[Any, ...], int] = {}
        for _, piece in self._transport.events(request, Stop()):
            source = (piece["task"], piece["index"], piece["attempt"], piece["stream"])
            data = (
                base64.b64decode(piece["data"]) if piece["encoding"] == "base64" else piece["data"].encode()
            )
            key, offset = (
                ((*source, piece["at"], data), 0) if source[3] == "mark" else (source, piece["offset"])
            )
            if new := data[max(ends.get(key, 0) - offset, 0) :]:
                ends[key] = offset + len(data)
                yield Output(*source, new)

    def elements(self, select: str | None = None, *, state: str | None = None) -> Iterator[dict[str, Any]]:
        """The elements with their attempts, as in `windlass status --json`."""
        query: dict[str, object] = {"select": self._part(select), "state": state, "limit": 1000}
        while True:
            page = self._transport.get(f"{self._path}/elements", **query)
            yield from page["elements"]
            if not page["next_cursor"]:
                return
            query["cursor"] = page["next_cursor"]

    def results(self, select: str | None = None) -> list[dict[str, Any]]:
        """The `id`, `state`, `item` and `result` of each element, the last two parsed if they are JSON."""
        return [
            {
                "id": one["id"],
                "state": one["state"],
                **{key: _parsed(one.get(key)) for key in ("item", "result")},
            }
            for one in self.elements(select)
        ]

    def artifacts(self, select: str | None = None) -> list[dict[str, Any]]:
        """The `id` and the `files` of the elements that were told to keep artifacts."""
        return list(self._transport.get(f"{self._path}/artifacts", select=self._part(select))["elements"])

    def read(self, path: str, select: str | None = None) -> bytes:
        """The content of an artifact."""
        return self._transport.call(self._artifact(path, select), http.client.HTTPResponse.read)

    def download(self, path: str, to: StrPath, select: str | None = None) -> None:
        """Saves an artifact as `to`, or in that directory. An old file stays until the new one is whole.

        It stays for good if it was written after the submission, or if the element has not succeeded.
        The artifact is then saved beside it as `NAME.run-N`, and this raises `WindlassError`.
        What this process has downloaded is always replaced, so a loop may use one name for many artifacts.
        Without success it raises after saving in any case; `read` does not.
        """
        to = Path(to, Path(path).name) if Path(to).is_dir() else Path(to)
        to.parent.mkdir(parents=True, exist_ok=True)
        partial = to.with_name(f".{uuid.uuid4()}.part")
        try:
            with partial.open("xb") as file:
                self._transport.call(self._artifact(path, select), lambda response: _save(response, file))
            if why := self._reason_to_keep(to, partial, select):
                beside = partial.replace(to.with_name(f"{to.name}.run-{self.id}"))
                raise WindlassError(f"`{to}` is kept, since {why}; that of the run is `{beside}`")
            partial.replace(to)
            _SAVED[to.resolve()] = to.stat().st_ctime_ns
        finally:
            partial.unlink(missing_ok=True)
        if any(element["state"] != "succeeded" for element in self.elements(select)):
            raise WindlassError(f"`{to}` may be incomplete, since the task has not succeeded")

    def cancel(self, select: str | None = None, *, reason: str | None = None) -> None:
        """Stops what has not ended. It returns before the processes are gone."""
        body = {"select": self._part(select), "reason": reason, "actor": self._actor}
        _warn(self._transport.post(f"{self._path}/cancel", body))

    def set_timeout(self, seconds: float | None, *, reason: str | None = None) -> None:
        """Changes how long each attempt may run from its start; `None` removes the limit.

        It warns if a node does not respond, because the old timeout still applies there.
        """
        if seconds is not None and not 0 < seconds < math.inf:
            raise ValueError("give a number of seconds above 0, or None for no timeout")
        timeout_ms = 0 if seconds is None else math.ceil(seconds * 1000)
        body = {"timeout_ms": timeout_ms, "reason": reason, "actor": self._actor}
        _warn(self._transport.post(f"{self._path}/timeout", body))

    def rerun(
        self,
        select: str | None = None,
        *,
        failed: bool = False,
        files: Sequence[StrPath] = (),
        image: str | None = None,
        timeout: float | None = None,
    ) -> "Run":
        """Repeats the run, a part of it, or with `failed` what has not succeeded, as a new run.

        It uses the files of the old run, except for those in `files`, which are uploaded again.
        Likewise it uses the images of the old run, except that `image` is resolved anew.
        `timeout` gives the repeated tasks another timeout, in seconds.
        """
        body: dict[str, object] = {"select": self._part(select), "failed": failed, "actor": self._actor}
        if files:
            body["files"] = uploaded(self._transport, files)
        if image is not None:
            body["image"] = image
        if timeout is not None:
            body["timeout_ms"] = math.ceil(float(timeout) * 1000)
        answer = self._transport.post(f"{self._path}/rerun", body, {"idempotency-key": str(uuid.uuid4())})
        for warning in answer.get("warnings", []):
            text = warning.replace("`--upload PATH`", "`files=[PATH]`").replace("`--image ", "`image=")
            warnings.warn(text, stacklevel=2)
        return Run(self._transport, answer["run"], self._actor, is_new=True)

    def keep(self, *, undo: bool = False, reason: str | None = None) -> None:
        """Keeps the run for good, with its files and output. With `undo`, it can expire again."""
        body = {"undo": undo, "reason": reason, "actor": self._actor}
        _warn(self._transport.post(f"{self._path}/keep", body))

    def purge(self, *, reason: str | None = None) -> None:
        """Deletes the run, which must have ended. It raises if the run is kept, or a rerun needs it."""
        body = {"runs": [self.id], "reason": reason, "actor": self._actor}
        if spared := self._transport.post("/runs/purge", body).get("spared"):
            raise WindlassError(f"run {self.id} stays: {spared[0]['text']}")

    def why(self, select: str | None = None) -> list[dict[str, Any]]:
        """Groups of elements, each with its `state` and the `reasons` for it."""
        return list(self._transport.get(f"{self._path}/why", select=self._part(select))["groups"])

    def failure_site(self) -> dict[str, Any] | None:
        """The `node` and `gpu` on which the failures are concentrated, or `None` if they are not."""
        site = self._transport.get(self._path).get("failure_site")
        return dict(site) if site else None

    def _reason_to_keep(self, local: Path, artifact: Path, select: str | None) -> str | None:
        # An empty file, as `tempfile` makes them, holds no work.
        if not local.is_file() or not local.stat().st_size:
            return None

        found = local.stat()
        if _SAVED.get(local.resolve()) == found.st_ctime_ns or filecmp.cmp(local, artifact, shallow=False):
            return None
        if any(element["state"] != "succeeded" for element in self.elements(select)):
            return "the task has not succeeded"
        submitted = self._submitted
        if submitted is None:
            text = self.status()["submitted_at"].replace("Z", "+00:00")
            submitted = datetime.fromisoformat(text).timestamp()
        return "it was written after the submission" if found.st_ctime > submitted else None

    def _part(self, select: str | None) -> str | None:
        return select and select.removeprefix(f"{self.id}/")

    def _artifact(self, path: str, select: str | None) -> Request:
        return Request("GET", f"{self._path}/artifacts/file", {"path": path, "select": self._part(select)})


def _parsed(text: str | None) -> Any:
    with contextlib.suppress(ValueError):
        return None if text is None else json.loads(text)
    return text


def _save(response: http.client.HTTPResponse, file: BinaryIO) -> None:
    file.seek(0)
    file.truncate()
    while piece := response.read(PIECE_BYTES):
        try:
            file.write(piece)
            file.flush()
        except OSError as error:
            raise WindlassError(f"cannot save the artifact: {error}") from None
    # A response that breaks off only ends early when it is read in pieces.
    if response.length:
        raise http.client.IncompleteRead(b"", response.length)


def _warn(answer: dict[str, Any]) -> None:
    """Passes on the warnings about a change, and says whose run it was unless it is the caller's."""
    others = [f"run {other['run']} belongs to `{other['owner']}`" for other in answer.get("other_owners", [])]
    for warning in others + answer.get("warnings", []):
        warnings.warn(warning, stacklevel=3)

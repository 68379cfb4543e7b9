"""One warm worker as its client sees it: a run, and a connection that is made again when it breaks."""

import contextlib
import math
import secrets
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from .. import notices, outcome
from ..bundle import MAIN, Upload
from ..errors import CannotStart, NodeLost, Refused, TaskError, TimedOut
from ..remote import calling, wire
from ..run import FINAL_STATES, Run
from ..runner import WORKER_LABEL, Setup
from ..transport import BROKEN, Tunnel
from .pieces import Held, Pickled, Piece

#: How often an idle or busy worker's node is looked at, for a drain or a fault.
LOOK_SECONDS = 2.0
#: After so long without an answer, a worker is asked whether it is there before it gets a call.
FRESH_SECONDS = 0.002
GREETING_SECONDS = 15.0
#: How long a worker that is stopped may take, if a call has set a handler for the signal.
GRACE = "3s"
#: After this part of the time that a quota allows, a worker gets no more calls.
OLD_PART = 0.5
#: How many nodes a task may name.
NAMES_MAX = 1024

#: A head of plain values, pickled results, and the buffers of that pickle.
Answer = tuple[dict[str, Any], bytes, list[bytes | bytearray]]


class Ended(Exception):
    """The attempt of a worker has ended."""

    def __init__(self, cause: TaskError, is_canceled: bool) -> None:
        super().__init__(cause)
        self.cause = cause
        self.is_canceled = is_canceled


class Overdue(Exception):
    """A call has not ended by its deadline."""


class Worker:
    """Only its own thread uses it, except for `run`, `doom`, `node` and `submitted_at`."""

    def __init__(self, setup: Setup, files: Upload, avoided: set[str], degraded: dict[str, str]) -> None:
        """`degraded` is shared by the workers of a pool, and says why they have left nodes."""
        self._transport = setup.client._transport
        self._actor = setup.client._actor
        self._key = secrets.token_hex(32)
        self.files = files
        alone = f"{2 * self._transport.patience:g}"
        command = [*setup.python, MAIN, "serve", alone, calling.VERSION, *setup.bundle.paths]
        self._degraded = degraded
        self._degraded_before = dict(degraded)
        options = {**_options(setup.options, self._key), "files": [files.entry]}
        self.run = _submit(setup, command, options, avoided)
        self.avoided = avoided
        self.submitted_at = time.monotonic()
        self.name = f"run {self.run.id}"
        #: Why it is to be canceled.
        self.doom: str | None = None
        #: Those of Python and the packages that it has imported.
        self.versions: dict[str, str] = {}
        self.modules: set[str] = set()
        #: The files that its calls have written, until it has stored them.
        self._written: list[str] = []
        #: Empty until it is placed.
        self.node = ""
        self._tunnel: Tunnel | None = None
        #: The process and the attempt that have answered first.
        self._known: tuple[bytes, int] | None = None
        self._number = 0
        #: The last request that it had when the connection was made, or that was sent since.
        self._received = 0
        self._held = Held()
        self._heard_at = 0.0
        self._look_at = 0.0
        #: The timeout that a quota has given its run.
        self._limit_seconds = math.inf
        self._started_at = math.inf

    def wait_for_start(self, pause: Callable[[float], bool]) -> bool:
        """Returns false if `pause` does, when the worker is no longer wanted."""
        begun = time.monotonic()
        while not self._try_to_connect(math.inf):
            if not pause(_pause_after(begun)):
                return False
        self._started_at = time.monotonic()
        limit_ms = self.run._first_task["timeout_ms"]
        self._limit_seconds = limit_ms / 1000 if limit_ms else math.inf
        return True

    def is_old(self) -> bool:
        """Whether a longer call could not finish in the time that it has left."""
        return time.monotonic() - self._started_at > self._limit_seconds * OLD_PART

    def ask(self, kind: int, call: Pickled, seconds: float, done: int = 0) -> Iterator[Answer]:
        """Sends a request once, and waits up to `seconds` for each answer. It skips `done` calls."""
        self._number += 1
        new, forgotten = self._held.update(call)
        parts = [one.number if isinstance(one, Piece) else one for one in call.parts]
        buffers = [one.number for one in call.buffers]
        announced = [(one.number, len(one.data), one.is_mutable) for one in new]
        request = kind, self._number, done, parts, buffers, announced, forgotten

        answers = 0
        must_ask = True
        deadline = time.monotonic() + seconds
        while True:
            tunnel = self._connected(deadline)
            try:
                tunnel.set_timeout(_left(deadline, wire.SILENT_SECONDS))
                if self._received != self._number:
                    wire.send(tunnel, request, [one.data for one in new])
                    self._received = self._number
                elif must_ask:
                    wire.send(tunnel, (wire.AGAIN, 0, answers, (), (), (), ()))
                answer = self._answer(tunnel)
            except BROKEN:
                self._disconnect()
                must_ask = True
                continue

            head = answer[0]
            self._read_notes(head)
            yield answer
            if not head.get("more"):
                return
            answers += 1
            must_ask = head["confirm"]
            deadline = time.monotonic() + seconds

    def _read_notes(self, head: dict[str, Any]) -> None:
        self.versions = head.get("versions", self.versions)
        self._written = head.get("written", self._written)
        self.modules.update(head.get("imported", ()))
        notices.show_remote(self.node, head.get("warnings", ()))

    def is_fit(self) -> bool:
        """Whether it should get another call. One that has died meanwhile must not make that call fail."""
        now = time.monotonic()
        if now >= self._look_at:
            self._look_at = now + LOOK_SECONDS
            if not self._node_takes_work():
                return False
        while not self.doom and self._heard_at < now - FRESH_SECONDS:
            tunnel = self._connected(math.inf)
            try:
                tunnel.set_timeout(GREETING_SECONDS)
                wire.send(tunnel, (wire.PING, 0, 0, (), (), (), ()))
                self._answer(tunnel)
            except BROKEN:
                self._disconnect()
        return not self.doom

    def stop(self) -> None:
        """Lets it exit by itself, so that its run succeeds."""
        with contextlib.suppress(Ended, Overdue):
            [(head, _, _)] = self.ask(wire.STOP, Pickled(), GREETING_SECONDS)
            with contextlib.suppress(TimeoutError):
                # Storing its files may take long.
                self.run.wait(None if head["written"] else self._transport.patience, progress=False)

    def account_for_files(self) -> NodeLost | None:
        """Says where the files of its calls are after its end, or returns the error if they are lost."""
        if not self._written:
            return None
        return outcome.account_for_written(self.run, self.name, self._written)

    def end(self) -> None:
        """Returns when its run has ended."""
        self._disconnect()
        if self.run.status()["state"] not in FINAL_STATES:
            self.run.cancel(reason=self.doom or "its executor no longer needs it")
            self.run.wait(progress=False)

    def _answer(self, tunnel: Tunnel) -> Answer:
        head, length = wire.receive(tunnel)
        buffers: list[bytes | bytearray] = []
        for size, is_writable in head.get("buffers", ()):
            buffers.append(_read_writable(tunnel, size) if is_writable else wire.exactly(tunnel, size))
            length -= size
        data = wire.exactly(tunnel, length)
        self._heard_at = time.monotonic()
        return head, data, buffers

    def _node_takes_work(self) -> bool:
        try:
            node = self._transport.get(f"/nodes/{self.node}")
        except Refused:
            return True
        if node["state"] != "degraded":
            self._degraded_before.pop(self.node, None)
            return not node["drain"]
        # Some reasons are only warnings. The cluster shows that by placing a new worker there nevertheless.
        self._degraded[self.node] = node["reason"]
        return bool(self._degraded_before.get(self.node) == node["reason"])

    def _connected(self, deadline: float) -> Tunnel:
        begun = time.monotonic()
        while not self._tunnel:
            if not self._try_to_connect(deadline):
                time.sleep(_left(deadline, _pause_after(begun)))
        return self._tunnel

    def _try_to_connect(self, deadline: float) -> bool:
        element = next(self.run.elements())
        attempts = element["attempts"]
        if attempts and not self._known:
            self.node = attempts[-1]["node"]
        if element["state"] in FINAL_STATES:
            cause = outcome.failure(element) or outcome.death(self.run, element, self.versions)
            if isinstance(cause, TimedOut):
                cause = TimedOut(
                    f"{self.name} has reached the `--max-time` of its quota, which ends a worker"
                )
            raise Ended(cause, element["state"] == "canceled")
        if self._known and (attempt := attempts[self._known[1] - 1]).get("outcome"):
            why = attempt["outcome"].get("stopped") or attempt["summary"]
            raise Ended(NodeLost(f"{self.name} was stopped: {why}"), False)
        if element["state"] != "running":
            return False
        query = {"actor": self._actor}
        tunnel = self._transport.tunnel(f"/runs/{self.run.id}/forward", query)
        if not tunnel:
            return False
        try:
            tunnel.set_timeout(_left(deadline, GREETING_SECONDS))
            wire.greet_worker(tunnel, self._key.encode())
            (instance, received), _ = wire.receive(tunnel)
        except BaseException as error:
            tunnel.close()
            if isinstance(error, wire.Stranger):
                raise CannotStart(f"another program listens at the port of {self.name}") from None
            if isinstance(error, BROKEN):
                return False
            raise
        self._known = self._known or (instance, len(attempts))
        if self._known[0] != instance:
            tunnel.close()
            return False
        self._tunnel, self._received = tunnel, received
        self.name = f"run {self.run.id} on {self.node}"
        return True

    def _disconnect(self) -> None:
        if self._tunnel:
            self._tunnel.close()
        self._tunnel = None


def other_nodes(setup: Setup, avoided: set[str]) -> list[str]:
    """The names of the other machines that are ready, and that the user's `nodes` names if it names any."""
    allowed = {str(name) for name in (setup.options.get("nodes") or {}).get("names") or ()}
    names = []
    for node in setup.client._transport.get("/nodes")["nodes"]:
        is_allowed = not allowed or node["name"] in allowed or str(node["id"]) in allowed
        is_usable = node["state"] == "ready" and node["epoch"] and not node.get("url")
        if is_allowed and is_usable and node["name"] not in avoided:
            names.append(node["name"])
    return names[:NAMES_MAX]


def _submit(setup: Setup, command: list[str], options: dict[str, Any], avoided: set[str]) -> Run:
    # A job cannot exclude nodes, so it names all others. It is refused if none of those could ever run it.
    with contextlib.suppress(Refused):
        if avoided and (names := other_nodes(setup, avoided)):
            nodes = {**(options.get("nodes") or {}), "names": names}
            return setup.client.submit(command, **{**options, "nodes": nodes})
    return setup.client.submit(command, **options)


def _read_writable(tunnel: Tunnel, length: int) -> bytearray:
    data = bytearray(length)
    if tunnel.readinto(data) < length:
        raise ConnectionError("the connection has ended")
    return data


def _pause_after(begun: float) -> float:
    return min(max((time.monotonic() - begun) / 10, 0.01), LOOK_SECONDS)


def _left(deadline: float, most: float) -> float:
    if (left := deadline - time.monotonic()) <= 0:
        raise Overdue
    return min(left, most)


def _threads(options: Mapping[str, Any]) -> str:
    """NumPy and its like would start one for each CPU of the machine, in each worker."""
    try:
        return str(max(int(float(options.get("cpus") or options["resources"]["cpus"])), 1))
    except (KeyError, TypeError, ValueError):
        return "1"


def _options(given: Mapping[str, Any], key: str) -> dict[str, Any]:
    options = {name: value for name, value in given.items() if name not in ("timeout", "retries")}
    values = options.get("secrets") or {}
    if not isinstance(values, Mapping):
        # A list names secrets of the cluster, and cannot have values beside them.
        named = {one.partition("=")[0]: one.rpartition("=")[2] for one in values}
        options["named_secrets"], values = {**(options.get("named_secrets") or {}), **named}, {}
    # Not each worker gets a call that writes them.
    kept = [*(options.pop("artifacts", None) or ()), *(options.get("optional_artifacts") or ())]
    return {
        "name": WORKER_LABEL,
        "grace": GRACE,
        **options,
        "env": {"OMP_NUM_THREADS": _threads(options), **(options.get("env") or {})},
        "labels": {**options["labels"], WORKER_LABEL: "true"},
        "secrets": {**values, wire.KEY: key},
        "process": {**(options.get("process") or {}), "port": True},
        "optional_artifacts": kept,
        "on_lost": "fail",
    }

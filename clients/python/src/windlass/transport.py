"""Requests that are repeated until a node answers them. Every request of this package may be repeated."""

import contextlib
import http.client
import io
import json
import math
import os
import random
import socket
import ssl
import time
import urllib.parse
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, TypeVar

from . import paths
from .errors import Refused, Unreachable, WindlassError
from .target import Address, Target
from .version import __version__

T = TypeVar("T")

CONNECT_SECONDS = 5.0
#: How long a node may be silent. Its streams send something every 15 seconds.
SILENT_SECONDS = 45.0
#: After this time, a client learns the other nodes anew.
MEMBERS_SECONDS = 600.0
#: The statuses after which the same request may succeed.
PASSING = (408, 429, 503)
BROKEN = (OSError, http.client.HTTPException)


@dataclass
class Request:
    """A request. Its body is made anew for each try."""

    method: str
    path: str
    query: Mapping[str, object] = field(default_factory=dict)
    headers: dict[str, str] = field(default_factory=dict)
    body: Callable[[], bytes | Iterable[bytes]] | None = None
    #: Until when it waits for an overloaded node, by `time.monotonic`; by default for the client's patience.
    turn_deadline: float | None = None

    def url(self) -> str:
        given = {name: value for name, value in self.query.items() if value is not None}
        return f"/v1{self.path}?{urllib.parse.urlencode(given, doseq=True)}".rstrip("?")


class Transport:
    """The connections to a cluster. Any thread may use it."""

    def __init__(self, target: Target, patience: float) -> None:
        self._target = target
        self.patience = patience
        self._address = target.address
        self._has_answered = False
        self._nodes: list[Address] = []
        self._nodes_due = 0.0
        #: Connections that nobody uses, each with the process that has opened it.
        self._idle: list[tuple[int, Address, http.client.HTTPConnection]] = []

    def get(self, path: str, **query: object) -> Any:
        return self.call(Request("GET", path, query), json.load)

    def post(self, path: str, body: object, headers: Mapping[str, str] | None = None, **query: object) -> Any:
        data = json.dumps(body, default=_plain, allow_nan=False).encode()
        all_headers = {"content-type": "application/json", **(headers or {})}
        return self.call(Request("POST", path, query, all_headers, lambda: data), json.load)

    def call(self, request: Request, read: Callable[[http.client.HTTPResponse], T]) -> T:
        """Sends a request, and gives the response to `read`, which has to read all of it."""
        tries = _Tries(self.patience)
        while True:
            address = self._address
            try:
                with self._exchange(address, request) as response:
                    result = read(response)
                break
            except (*BROKEN, Refused) as error:
                self._recover(address, error, tries, request.turn_deadline)
        self._learn_nodes()
        return result

    def events(self, request: Request, stop: "Stop") -> Iterator[tuple[str, Any]]:
        """The kind and the data of server-sent events, until `end` or `stop`. It resumes by their ids."""
        request.headers["accept"] = "text/event-stream"
        tries = _Tries(self.patience)
        while not stop.is_set:
            address = self._address
            try:
                with self._exchange(address, request, stop) as response:
                    for kind, data, event_id in _read_events(response):
                        if kind == "error":
                            raise Refused(data.get("status", 500), data)
                        tries = _Tries(self.patience)
                        if kind == "end":
                            return
                        if kind:
                            yield kind, data
                        if event_id:
                            request.headers["last-event-id"] = event_id
                        self._learn_nodes()
                raise ConnectionError("the node has ended the stream")
            except (*BROKEN, Refused) as error:
                if not stop.is_set:
                    self._recover(address, error, tries, math.inf)

    def tunnel(self, path: str, query: Mapping[str, object]) -> "Tunnel | None":
        """Tries once to begin a request that streams both ways. None if another try may succeed."""
        address = self._address
        with contextlib.ExitStack() as closing:
            try:
                connection = closing.enter_context(
                    contextlib.closing(self._target.connect(address, CONNECT_SECONDS))
                )
                connection.sock.settimeout(SILENT_SECONDS)
                connection.putrequest("POST", Request("POST", path, query).url())
                kind = {"content-type": "application/octet-stream", "transfer-encoding": "chunked"}
                for name, value in {**self._identity(address), **kind}.items():
                    connection.putheader(name, value)
                connection.endheaders()
                stream, response = connection.sock, connection.getresponse()
                closing.callback(response.close)
                if response.status == 429:
                    time.sleep(min(_with_jitter(_refusal(response).retry_after), self.patience))
                if response.status >= 500 or response.status in (409, *PASSING):
                    return None
                if response.status >= 300:
                    raise _refusal(response)
            except BROKEN:
                return None
            return Tunnel(stream, response, closing.pop_all())

    def close(self) -> None:
        while self._idle:
            self._idle.pop()[2].close()

    @contextlib.contextmanager
    def _exchange(
        self, address: Address, request: Request, stream: "Stop | None" = None
    ) -> Iterator[http.client.HTTPResponse]:
        with contextlib.ExitStack() as closing:
            connection = closing.enter_context(contextlib.closing(self._connection(address)))
            if stream:
                stream.watch(connection.sock)
            headers = {**self._identity(address), **request.headers}
            # A node that refuses a body does not read the rest of it, but has answered.
            with contextlib.suppress(BrokenPipeError, ConnectionAbortedError, ConnectionResetError):
                connection.request(request.method, request.url(), request.body and request.body(), headers)
            response = connection.getresponse()
            self._has_answered = True
            if response.status >= 300:
                raise _refusal(response)
            for warning in response.headers.get_all("windlass-warning", []):
                warnings.warn(warning, stacklevel=1)
            yield response
            if not stream and not response.will_close:
                closing.pop_all()
                self._idle.append((os.getpid(), address, connection))

    def _identity(self, address: Address) -> dict[str, str]:
        """The headers that say who calls, and with which version."""
        headers = {"windlass-version": __version__}
        if token := self._target.token(address):
            headers["authorization"] = f"Bearer {token}"
        return headers

    def _connection(self, address: Address) -> http.client.HTTPConnection:
        with contextlib.suppress(IndexError):
            while True:
                process, to, connection = self._idle.pop()
                if (process, to) == (os.getpid(), address):
                    return connection
                connection.close()
        connection = self._target.connect(address, CONNECT_SECONDS)
        connection.sock.settimeout(SILENT_SECONDS)
        return connection

    def _recover(self, address: Address, error: Exception, tries: "_Tries", deadline: float | None) -> None:
        """Waits and turns to the next node, or raises if another try would not help."""
        if isinstance(error, Refused) and error.status not in PASSING:
            raise error
        if isinstance(error, Refused) and error.retry_after:
            left = (deadline or tries.deadline()) - time.monotonic()
            if error.retry_after > left:
                raise error
            time.sleep(min(_with_jitter(error.retry_after), left))
            return
        if isinstance(error, ssl.SSLCertVerificationError):
            raise WindlassError(f"cannot trust the node at {address}: {error}; give `ca=`") from None
        if not self._has_answered:
            hint = "start one with `windlass up`, or give `node=`"
            raise Unreachable(f"no node answers at {address}: {error}; {hint}") from None
        if not tries.pause():
            raise Unreachable(f"no answer for {self.patience:g} s; at {address}: {error}") from error
        self.close()
        if self._address == address and address in self._nodes:
            self._address = self._nodes[(self._nodes.index(address) + 1) % len(self._nodes)]

    def _learn_nodes(self) -> None:
        """Asks for the other nodes while this one still answers. Only those with a token are of use."""
        if time.monotonic() < self._nodes_due:
            return
        self._nodes_due, own = time.monotonic() + MEMBERS_SECONDS, self._address
        try:
            with self._exchange(own, Request("GET", "/cluster/members")) as response:
                members = json.load(response)["members"]
        except (*BROKEN, Refused):
            return
        nodes = [own]
        for member in members:
            with contextlib.suppress(WindlassError):
                address = Address.parse(member["api_address"] or "")
                nodes += [address] if self._target.token(address) and str(address) != str(own) else []
        self._nodes = nodes


class Tunnel:
    """The body of a request and that of its response, as one connection."""

    def __init__(
        self, stream: socket.socket, response: http.client.HTTPResponse, closing: contextlib.ExitStack
    ) -> None:
        self._stream = stream
        self._body = io.BufferedReader(_Arriving(response))
        self.close = closing.close

    def set_timeout(self, seconds: float) -> None:
        if self._stream.gettimeout() != seconds:
            self._stream.settimeout(seconds)

    def read(self, length: int) -> bytes:
        return self._body.read(length)

    def readinto(self, buffer: bytearray) -> int:
        return self._body.readinto(buffer)

    def write(self, data: bytes | memoryview) -> None:
        self._stream.sendall(b"".join([b"%x\r\n" % len(data), data, b"\r\n"]))


class _Arriving(io.RawIOBase):
    """A body as it arrives. The response's own `read` would collect all chunks, and then join them."""

    def __init__(self, response: http.client.HTTPResponse) -> None:
        self._response = response

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self._response.read1(len(buffer))
        buffer[: len(data)] = data
        return len(data)


class Stop:
    """Lets another thread end a stream."""

    def __init__(self) -> None:
        self.is_set = False
        self._socket: socket.socket | None = None

    def watch(self, stream: socket.socket) -> None:
        self._socket = stream
        if self.is_set:
            self.set()

    def set(self) -> None:
        self.is_set = True
        if self._socket:
            with contextlib.suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)


class _Tries:
    """The pauses between tries. The first failure is usually a connection that was closed while idle."""

    def __init__(self, patience: float) -> None:
        self._patience = patience
        self._first: float | None = None
        self._seconds = 0.0

    def deadline(self) -> float:
        self._first = self._first or time.monotonic()
        return self._first + self._patience

    def pause(self) -> bool:
        self._first = self._first or time.monotonic()
        time.sleep(self._seconds)
        self._seconds = min(max(2 * self._seconds, 0.02), 1.0)
        return time.monotonic() - self._first < self._patience


def _with_jitter(seconds: float) -> float:
    """Keeps clients that were refused together from returning together. It leaves the user's seed alone."""
    return seconds * random.SystemRandom().uniform(1, 1.5)


def _refusal(response: http.client.HTTPResponse) -> Refused:
    refused = Refused(response.status, _problem(response))
    seconds = response.headers.get("retry-after", "")
    if response.status == 429 and seconds.isdecimal():
        refused.retry_after = int(seconds)
    return refused


def _problem(response: http.client.HTTPResponse) -> dict[str, Any]:
    text = response.read(1 << 20).decode(errors="replace")
    with contextlib.suppress(ValueError):
        if isinstance(problem := json.loads(text), dict):
            return problem
    return {"detail": f"status {response.status}: {text[:200]}"}


def _read_events(response: http.client.HTTPResponse) -> Iterator[tuple[str, Any, str]]:
    """The kind, the data and the id of each event. Those that only keep the connection alive have none."""
    fields: dict[str, str] = {}
    for line in response:
        name, _, value = line.decode(errors="replace").rstrip("\r\n").partition(":")
        if line.strip():
            fields[name] = value.removeprefix(" ")
        else:
            yield fields.get("event", ""), json.loads(fields.get("data", "null")), fields.get("id", "")
            fields = {}


def _plain(value: Any) -> Any:
    """What stands in JSON for a path, a range, and NumPy's arrays and numbers."""
    if isinstance(value, os.PathLike):
        return paths.text(value)
    if isinstance(value, range):
        return list(value)
    if hasattr(value, "tolist"):
        return value.tolist()
    raise TypeError(f"a job cannot contain {value!r:.80}; use strings, numbers, lists and dicts")

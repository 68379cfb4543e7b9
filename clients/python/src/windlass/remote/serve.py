"""A warm worker: makes the calls of its client, one at a time, in the main thread.

Requests are numbered, and the answers to the last one are kept. A client whose connection breaks makes
another one and asks for those that it lacks, so no call is lost or made twice.

A connection has a thread for its greeting and its first message, which may come during a call. The main
thread reads the others itself, since waking it for each request would take longer than a short call.
"""

from __future__ import annotations

import contextlib
import functools
import math
import os
import select
import socket
import sys
import threading
import time
from collections.abc import Callable
from typing import Any, NamedTuple

from . import apart, calling, wire
from .buffers import Buffer
from .joined import joined
from .notes import Notes
from .state import Globals

GREETING_SECONDS = 10
SILENT_SECONDS_MAX = 2 * wire.SILENT_SECONDS
#: Connections that have not proved yet who they are.
STRANGERS_MAX = 32
#: How often a worker checks whether its client is gone, and how many checks in a row must agree.
CHECK_SECONDS = 0.2
CHECKS_MIN = 20
#: After so long, a worker starts the next call of CALL_EACH only when the client has all answers. Otherwise
#: a disconnected client would count several calls against one timeout, or repeat them after a crash.
UNCONFIRMED_SECONDS = 0.2


class Request(NamedTuple):
    kind: int
    #: How many calls to skip.
    done: int
    parts: list[bytes]
    buffers: list[bytes | Buffer]


class _Connection:
    def __init__(self, to_client: socket.socket) -> None:
        self.socket = to_client
        self._reader = to_client.makefile("rb")
        #: Infinite while it is in use, when the timeout of the socket applies.
        self._used_at = math.inf

    def read(self, length: int) -> bytes:
        self._used_at = math.inf
        data = self._reader.read(length)
        self._used_at = time.monotonic()
        return data

    def write(self, data: bytes | memoryview) -> None:
        self._used_at = math.inf
        self.socket.sendall(data)
        self._used_at = time.monotonic()

    def wait_for_end(self) -> None:
        """Returns when either side has cut it, or it has been silent for too long. It reads nothing."""
        poll = select.poll()
        poll.register(self.socket, select.POLLRDHUP)
        while (left := self._used_at + SILENT_SECONDS_MAX - time.monotonic()) > 0:
            if poll.poll(1000 * min(left, SILENT_SECONDS_MAX)):
                return

    def cut(self) -> None:
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)


class _Server:
    """Talks with the client."""

    def __init__(self, key: bytes, port: int, alone_seconds: float) -> None:
        self._key = key
        #: Tells this process from that of another attempt.
        self._instance = os.urandom(16)
        self._lock = threading.Lock()
        self._strangers = threading.Semaphore(STRANGERS_MAX)
        self._current: _Connection | None = None
        #: The connection that the main thread reads, and what wakes it when there is a new one.
        self._readable: _Connection | None = None
        self._handed_over = threading.Condition(self._lock)
        #: The one that the main thread has yet to take.
        self._request: Request | None = None
        self._alone_seconds = alone_seconds
        self._alone_since = time.monotonic()
        #: When the last request was answered; infinite while one is in progress.
        self._busy_until = -math.inf
        self._number = 0
        self._answers: list[tuple[dict[str, Any], list[bytes]]] = []
        #: How many of the answers were sent.
        self._sent = 0
        #: Whether the client has said that it has all answers so far.
        self._is_confirmed = False
        #: The connection that waits for the answers.
        self._asker: _Connection | None = None
        self._held: dict[int, bytes | Buffer] = {}
        listener = socket.create_server(("127.0.0.1", port))
        threading.Thread(target=self._accept, args=(listener,), daemon=True).start()

    def next_request(self) -> Request:
        request: Request = self._listen_for(lambda: self._request)
        self._request = None
        return request

    def answer(self, head: dict[str, Any], pieces: list[bytes]) -> None:
        with self._lock:
            self._answers.append((head, pieces))
            if not head.get("more"):
                self._busy_until = time.monotonic()
            self._is_confirmed = False
            self._deliver()
        if head.get("confirm"):
            self._listen_for(lambda: self._is_confirmed)

    def end_when_alone(self) -> None:
        """Exits when the client is gone.

        The clock alone cannot tell: while a call holds the GIL, time passes and no thread can accept the
        client's new connection. Between the checks, those threads get their turns.
        """
        checks, since = 0, self._alone_since
        while checks < CHECKS_MIN or time.monotonic() < since + self._alone_seconds:
            time.sleep(CHECK_SECONDS)
            checks += 1
            if self._current or self._alone_since != since:
                checks, since = 0, self._alone_since
        print(f"windlass: the executor has been gone for {self._alone_seconds:g} s", file=sys.stderr)
        calling.flush()
        os._exit(1)

    def _listen_for(self, wanted: Callable[[], Any]) -> Any:
        """Receives messages in the main thread, until `wanted` returns something."""
        while True:
            with self._lock:
                while not (found := wanted()) and not self._readable:
                    self._handed_over.wait()
                connection = self._readable
            if found or not connection:
                return found
            try:
                self._receive(connection)
            except OSError:
                self._drop(connection)

    def _accept(self, listener: socket.socket) -> None:
        while self._strangers.acquire():
            to_client, _ = listener.accept()
            # Beside a call that holds the GIL, every greeting may time out, so the attempt has to count.
            # It does not at an idle worker, which any user of the node could otherwise keep alive.
            if time.monotonic() < self._busy_until + self._alone_seconds:
                self._alone_since = time.monotonic()
            threading.Thread(target=self._talk, args=(_Connection(to_client),), daemon=True).start()

    def _talk(self, connection: _Connection) -> None:
        with connection.socket, contextlib.suppress(OSError, wire.Stranger):
            try:
                self._admit(connection)
                self._receive(connection)
                with self._lock:
                    if self._current is connection:
                        self._readable = connection
                    self._handed_over.notify()
                connection.wait_for_end()
            finally:
                self._drop(connection)

    def _drop(self, connection: _Connection) -> None:
        connection.cut()
        with self._lock:
            if self._readable is connection:
                self._readable = None
            if self._current is connection:
                self._alone_since, self._current = time.monotonic(), None

    def _admit(self, connection: _Connection) -> None:
        try:
            connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.socket.settimeout(GREETING_SECONDS)
            wire.greet_client(connection, self._key)
        finally:
            self._strangers.release()
        connection.socket.settimeout(SILENT_SECONDS_MAX)
        # An answer may be stuck in it, with the lock.
        if earlier := self._current:
            earlier.cut()
        with self._lock:
            self._current = connection
            wire.send(connection, (self._instance, self._number))

    def _receive(self, connection: _Connection) -> None:
        # `done` counts what the client has: answers for AGAIN, and otherwise results from earlier tries.
        (kind, number, done, parts, buffers, new, forgotten), _ = wire.receive(connection)
        pieces = {
            piece: Buffer(connection, length) if is_mutable else wire.exactly(connection, length)
            for piece, length, is_mutable in new
        }
        with self._lock:
            if self._current is not connection:
                raise ConnectionError("the client has made another connection")
            if kind == wire.PING:
                return wire.send(connection, {})
            if kind == wire.AGAIN:
                if self._asker is not connection:
                    self._sent = done
                if done == len(self._answers):
                    self._is_confirmed = True
            else:
                self._number, self._answers, self._sent = number, [], 0
                self._busy_until = math.inf
                self._held.update(pieces)
                for piece in forgotten:
                    del self._held[piece]
                parts = [self._held[one] if type(one) is int else one for one in parts]
                self._request = Request(kind, done, parts, [self._held[one] for one in buffers])
            self._asker = connection
            self._deliver()

    def _deliver(self) -> None:
        while self._asker and self._sent < len(self._answers):
            head, pieces = self._answers[self._sent]
            try:
                wire.send(self._asker, head, pieces)
                self._sent += 1
            except OSError:
                self._asker.cut()
                self._asker = None


def _load(
    kind: int, done: int, parts: list[bytes], buffers: list[bytes | Buffer], kept: Globals
) -> tuple[Any, Any]:
    load = kept.loader(joined(parts), [one.copy() if isinstance(one, Buffer) else one for one in buffers])
    function, calls, count, names = load()
    arguments = [tuple([load() for _ in range(count)])]
    kwargs = {name: load() for name in names}
    if calls > 1:
        arguments += load()
    if kind == wire.INITIALIZE:
        function = functools.partial(_for_its_effect, function)
    return function, (arguments[done:], kwargs)


def _for_its_effect(function: Any, *args: Any) -> None:
    function(*args)


def main(alone_seconds: str, version: str, *paths: str) -> None:
    calling.prepare(list(paths))
    written, kept = calling.Written(), Globals()
    notes, results = Notes(), apart.Results()
    server = _Server(
        os.environ.pop(wire.KEY).encode(), int(os.environ["WINDLASS_PORT"]), float(alone_seconds)
    )
    threading.Thread(target=server.end_when_alone, daemon=True).start()
    while True:
        kind, done, parts, buffers = server.next_request()
        if kind == wire.STOP:
            server.answer({"written": written.names()}, [])
            calling.leave(0)

        load = functools.partial(_load, kind, done, parts, buffers, kept)
        confirmed_at = time.monotonic()
        for head, data, has_more in calling.make(version, load, kind == wire.CALL_EACH, buffers=results):
            calling.log(head, after=wire.GOES_ON)
            if kind == wire.INITIALIZE:
                kept.keep()
            confirm = has_more and time.monotonic() > confirmed_at + UNCONFIRMED_SECONDS
            head.update(notes.take(), **written.news(), more=has_more, confirm=confirm)
            server.answer(head, [*results.take(head), data])
            if confirm:
                confirmed_at = time.monotonic()
        del load, parts, buffers, data

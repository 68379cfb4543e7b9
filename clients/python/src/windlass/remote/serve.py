"""A warm worker: makes the calls of its client, one at a time, in the main thread.

Requests are numbered and the last answer is kept. A client whose connection breaks makes another one
and asks for that answer, so no call is lost or made twice.
"""

from __future__ import annotations

import contextlib
import functools
import math
import os
import queue
import socket
import sys
import threading
import time
from typing import Any

from . import calling, wire
from .notes import Notes
from .state import Globals

GREETING_SECONDS = 10
#: Connections that have not proved yet who they are.
STRANGERS_MAX = 32
#: Looking for new files takes at most this part of the time.
LOOKING_PART = 0.01
#: How often a worker checks whether its client is gone, and how many checks in a row must agree.
CHECK_SECONDS = 0.2
CHECKS_MIN = 20


class _Connection:
    def __init__(self, to_client: socket.socket) -> None:
        self.socket = to_client
        self._reader = to_client.makefile("rb")

    def read(self, length: int) -> bytes:
        return self._reader.read(length)

    def write(self, data: bytes | memoryview) -> None:
        self.socket.sendall(data)

    def cut(self) -> None:
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)


class _Server:
    """The threads that talk with the client."""

    def __init__(self, key: bytes, port: int, alone_seconds: float) -> None:
        self.requests: queue.SimpleQueue[tuple[int, list[bytes]]] = queue.SimpleQueue()
        self._key = key
        #: Tells this process from that of another attempt.
        self._instance = os.urandom(16)
        self._lock = threading.Lock()
        self._strangers = threading.Semaphore(STRANGERS_MAX)
        self._current: _Connection | None = None
        self._alone_seconds = alone_seconds
        self._alone_since = time.monotonic()
        #: When the last request was answered; infinite while one is in progress.
        self._busy_until = -math.inf
        self._number = 0
        self._answer: tuple[dict[str, Any], bytes] | None = None
        #: The connection that waits for the answer.
        self._asker: _Connection | None = None
        self._held: dict[int, bytes] = {}
        listener = socket.create_server(("127.0.0.1", port))
        threading.Thread(target=self._accept, args=(listener,), daemon=True).start()

    def answer(self, head: dict[str, Any], data: bytes) -> None:
        with self._lock:
            self._answer = head, data
            self._busy_until = time.monotonic()
            self._deliver()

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
                while True:
                    self._receive(connection)
            finally:
                connection.cut()
                with self._lock:
                    if self._current is connection:
                        self._alone_since, self._current = time.monotonic(), None

    def _admit(self, connection: _Connection) -> None:
        try:
            connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.socket.settimeout(GREETING_SECONDS)
            wire.greet_client(connection, self._key)
        finally:
            self._strangers.release()
        connection.socket.settimeout(2 * wire.SILENT_SECONDS)
        # An answer may be stuck in it, with the lock.
        if earlier := self._current:
            earlier.cut()
        with self._lock:
            self._current = connection
            wire.send(connection, (self._instance, self._number))

    def _receive(self, connection: _Connection) -> None:
        (kind, number, parts, new, forgotten), _ = wire.receive(connection)
        pieces = {piece: wire.exactly(connection, length) for piece, length in new}
        with self._lock:
            if self._current is not connection:
                raise ConnectionError("the client has made another connection")
            if kind == wire.PING:
                return wire.send(connection, {})
            if kind != wire.AGAIN:
                self._number, self._answer = number, None
                self._busy_until = math.inf
                self._held.update(pieces)
                for piece in forgotten:
                    del self._held[piece]
                self.requests.put((kind, [self._held[one] if type(one) is int else one for one in parts]))
            self._asker = connection
            self._deliver()

    def _deliver(self) -> None:
        if self._asker and self._answer:
            asker, self._asker = self._asker, None
            try:
                wire.send(asker, self._answer[0], self._answer[1:])
            except OSError:
                asker.cut()


def _load(kind: int, parts: list[bytes], kept: Globals) -> tuple[Any, Any]:
    load = kept.loader(b"".join(parts))
    function, shapes = load(), load()
    chunk = [([load() for _ in range(count)], {name: load() for name in names}) for count, names in shapes]
    return (functools.partial(_for_its_effect, function) if kind == wire.INITIALIZE else function), chunk


def _for_its_effect(function: Any, *args: Any) -> None:
    function(*args)


def main(alone_seconds: str, version: str, *paths: str) -> None:
    calling.prepare(list(paths))
    written, look_at, kept = calling.Written(), 0.0, Globals()
    notes = Notes()
    server = _Server(
        os.environ.pop(wire.KEY).encode(), int(os.environ["WINDLASS_PORT"]), float(alone_seconds)
    )
    threading.Thread(target=server.end_when_alone, daemon=True).start()
    while True:
        kind, parts = server.requests.get()
        if kind == wire.STOP:
            server.answer({"written": written.names()}, b"")
            calling.leave(0)
        head, data = calling.make(version, functools.partial(_load, kind, parts, kept))
        calling.log(head, after=wire.GOES_ON)
        if kind == wire.INITIALIZE:
            kept.keep()
        if kind == wire.CALL and (begun := time.monotonic()) >= look_at:
            head["written"] = written.names()
            look_at = begun + (time.monotonic() - begun) / LOOKING_PART
        server.answer({**head, **notes.take()}, data)
        del parts, data

"""What a warm worker and its client say to each other.

Any user of the node can connect to the worker's port, or take it first. So each side proves that it has
the key of this one worker before it unpickles anything. Then the client asks, and the worker answers.
"""

from __future__ import annotations

import hmac
import os
import pickle
import struct
from collections.abc import Sequence
from typing import Any, Protocol

#: The secret variable with the key.
KEY = "PYTHON_WORKER_KEY"
#: What a worker prints after a call that has failed.
GOES_ON = "windlass: this call has failed, and the worker goes on\n"
NONCE_BYTES = 32
PROOF_BYTES = 32
#: The lengths of the head, and of the bytes that follow it.
LENGTHS = struct.Struct("<QQ")
#: Less than this is sent at once, since a copy costs less than another packet.
JOINED_BYTES = 1 << 16
#: The timeout of a socket is for all of one write.
WRITE_BYTES = 1 << 20
#: How long a client may be silent before it asks again.
SILENT_SECONDS = 45.0

#: The kinds of requests. CALL has one answer for its whole chunk, and CALL_EACH has one for each call.
INITIALIZE, CALL, CALL_EACH, AGAIN, PING, STOP = range(6)


class Stream(Protocol):
    def read(self, length: int, /) -> bytes: ...

    def write(self, data: bytes | memoryview, /) -> object: ...


class Stranger(Exception):
    """The other side does not have the key."""


def greet_client(stream: Stream, key: bytes) -> None:
    own = os.urandom(NONCE_BYTES)
    stream.write(own)
    nonces = own + exactly(stream, NONCE_BYTES)
    _check(stream, _proof(key, b"client", nonces))
    stream.write(_proof(key, b"worker", nonces))


def greet_worker(stream: Stream, key: bytes) -> None:
    own = os.urandom(NONCE_BYTES)
    nonces = exactly(stream, NONCE_BYTES) + own
    stream.write(own + _proof(key, b"client", nonces))
    _check(stream, _proof(key, b"worker", nonces))


def _proof(key: bytes, side: bytes, nonces: bytes) -> bytes:
    return hmac.digest(key, side + nonces, "sha256")


def _check(stream: Stream, expected: bytes) -> None:
    if not hmac.compare_digest(exactly(stream, PROOF_BYTES), expected):
        raise Stranger


def send(stream: Stream, head: object, pieces: Sequence[bytes] = ()) -> None:
    """Sends a head of plain values, and then the pieces. Every Python 3 can read it."""
    text, length = pickle.dumps(head, protocol=4), sum(map(len, pieces))
    parts = [LENGTHS.pack(len(text), length) + text, *pieces]
    for part in [b"".join(parts)] if length < JOINED_BYTES else parts:
        for start in range(0, len(part), WRITE_BYTES):
            stream.write(memoryview(part)[start : start + WRITE_BYTES])


def receive(stream: Stream) -> tuple[Any, int]:
    """The head, and how many bytes follow it."""
    of_head, of_pieces = LENGTHS.unpack(exactly(stream, LENGTHS.size))
    return pickle.loads(exactly(stream, of_head)), of_pieces


def exactly(stream: Stream, length: int) -> bytes:
    data = stream.read(length) if length else b""
    if len(data) < length:
        raise ConnectionError("the connection has ended")
    return data

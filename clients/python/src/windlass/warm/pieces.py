"""Pickles calls so that what is large in several of them is kept and sent once.

A pickler writes each large array or string in one piece, however deep it lies, and all else in frames of
64 KiB. Equal pieces are found by comparing their bytes, so an argument that was changed is sent again.
"""

import itertools
import pickle
import threading
import weakref
from collections.abc import Callable
from typing import Any

from ..runner import Chunk, MakePickler

LARGE_BYTES = 1 << 15
#: How many bytes of a piece are looked at to find the one that it may be equal to.
SAMPLES = 256


class Piece:
    def __init__(self, number: int, data: bytes) -> None:
        self.number = number
        self.data = data


Parts = list[bytes | Piece]


class Pieces:
    """The pieces that some call still needs."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._numbers = itertools.count()
        self._known: weakref.WeakValueDictionary[tuple[int, bytes], Piece] = weakref.WeakValueDictionary()

    def pickle(self, function: Callable[..., Any], chunk: Chunk, pickler: MakePickler) -> Parts:
        sink = _Sink(self)
        dump = pickler(sink, 5).dump
        arguments, kwargs = chunk
        dump((function, len(arguments), len(arguments[0]), list(kwargs)))

        # The arguments of the first call go one by one, so that the frames of one do not depend on the
        # length of those before it. What all calls share is among them.
        for value in (*arguments[0], *kwargs.values()):
            dump(value)
        if len(arguments) > 1:
            dump(arguments[1:])
        return sink.finish()

    def find(self, data: bytes | memoryview) -> Piece:
        key = len(data), bytes(data[:: len(data) // SAMPLES])
        with self._lock:
            piece = self._known.get(key)
            # Unlike `==`, it compares a view as fast as bytes.
            if piece is None or not piece.data.startswith(data):
                piece = self._known[key] = Piece(next(self._numbers), bytes(data))
            return piece


class _Sink:
    def __init__(self, pieces: Pieces) -> None:
        self._pieces = pieces
        self._parts: Parts = []
        self._small = bytearray()

    def write(self, written: Any) -> None:
        data = written if type(written) is bytes else pickle.PickleBuffer(written).raw()
        if len(data) < LARGE_BYTES:
            self._small += data
        else:
            self.finish().append(self._pieces.find(data))

    def finish(self) -> Parts:
        self._parts.append(bytes(self._small))
        self._small.clear()
        return self._parts


class Held:
    """The pieces that one worker has: those of its last call, and those that a call here still needs."""

    def __init__(self) -> None:
        self._pieces: weakref.WeakValueDictionary[int, Piece] = weakref.WeakValueDictionary()
        self._numbers: set[int] = set()
        self._last: Parts = []

    def update(self, parts: Parts) -> tuple[list[Piece], list[int]]:
        """What it has to be sent for this call, and what it can forget."""
        self._last = parts
        new = {one.number: one for one in parts if isinstance(one, Piece) and one.number not in self._numbers}
        forgotten = [number for number in self._numbers if number not in self._pieces]
        self._numbers.difference_update(forgotten)
        self._numbers.update(new)
        self._pieces.update(new)
        return list(new.values()), forgotten

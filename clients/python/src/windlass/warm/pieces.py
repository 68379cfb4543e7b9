"""Pickles calls so that what is large in several of them is kept and sent once.

A pickler writes each large array or string in one piece, however deep it lies, and all else in frames of
64 KiB. Equal pieces are found by comparing their bytes, so an argument that was changed is sent again.
The largest arrays stay apart from the pickle, as its buffers, which a worker need not copy to unpickle it.
"""

import itertools
import pickle
import threading
import weakref
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from ..remote import apart
from ..runner import Chunk, MakePickler

LARGE_BYTES = 1 << 15
#: How many bytes of a piece are looked at to find the one that it may be equal to.
SAMPLES = 256


class Piece:
    def __init__(self, number: int, data: bytes, is_mutable: bool) -> None:
        self.number = number
        self.data = data
        #: Whether it is the memory of an object that a call might write to.
        self.is_mutable = is_mutable


@dataclass(slots=True)
class Pickled:
    parts: list[bytes | Piece] = field(default_factory=list)
    buffers: list[Piece] = field(default_factory=list)


class Pieces:
    """The pieces that some call still needs."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._numbers = itertools.count()
        self._known: weakref.WeakValueDictionary[object, Piece] = weakref.WeakValueDictionary()

    def pickle(self, function: Callable[..., Any], chunk: Chunk, pickler: MakePickler) -> Pickled:
        sink = _Sink(self)
        dump = pickler(sink, 5, sink.keeps_in_pickle).dump
        arguments, kwargs = chunk
        dump((function, len(arguments), len(arguments[0]), list(kwargs)))

        # The arguments of the first call go one by one, so that the frames of one do not depend on the
        # length of those before it. What all calls share is among them.
        for value in (*arguments[0], *kwargs.values()):
            dump(apart.wrap(value))
        if len(arguments) > 1:
            dump(arguments[1:])
        return sink.finish()

    def find(self, data: bytes | memoryview, is_mutable: bool = False) -> Piece:
        key = is_mutable, len(data), bytes(data[:: len(data) // SAMPLES])
        with self._lock:
            piece = self._known.get(key)
            # Unlike `==`, it compares a view as fast as bytes.
            if piece is None or not (piece.data is data or piece.data.startswith(data)):
                piece = self._known[key] = Piece(next(self._numbers), bytes(data), is_mutable)
            return piece


class _Sink:
    def __init__(self, pieces: Pieces) -> None:
        self._pieces = pieces
        self._pickled = Pickled()
        self._small = bytearray()

    def write(self, written: Any) -> None:
        data = written if type(written) is bytes else pickle.PickleBuffer(written).raw()
        if len(data) < LARGE_BYTES:
            self._small += data
        else:
            self.finish().parts.append(self._pieces.find(data))

    def keeps_in_pickle(self, buffer: pickle.PickleBuffer) -> bool:
        data = apart.content(buffer)
        if data is not None:
            self._pickled.buffers.append(self._pieces.find(data, is_mutable=type(data) is not bytes))
        return data is None

    def finish(self) -> Pickled:
        self._pickled.parts.append(bytes(self._small))
        self._small.clear()
        return self._pickled


class Held:
    """The pieces that one worker has: those of its last call, and those that a call here still needs."""

    def __init__(self) -> None:
        self._pieces: weakref.WeakValueDictionary[int, Piece] = weakref.WeakValueDictionary()
        self._numbers: set[int] = set()
        self._last = Pickled()

    def update(self, call: Pickled) -> tuple[list[Piece], list[int]]:
        """What it has to be sent for this call, and what it can forget."""
        self._last = call
        used = [one for one in (*call.parts, *call.buffers) if isinstance(one, Piece)]
        if not used and not self._numbers:
            return [], []
        new = {one.number: one for one in used if one.number not in self._numbers}
        forgotten = [number for number in self._numbers if number not in self._pieces]
        self._numbers.difference_update(forgotten)
        self._numbers.update(new)
        self._pieces.update(new)
        return list(new.values()), forgotten

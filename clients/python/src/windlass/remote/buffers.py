"""Keeps the memory of a large array so that each call gets its own copy without waiting for one.

The bytes are in a file in memory that has no name, so no other user can open it. A call gets a private
mapping of it, and the kernel copies only the pages that the call writes.
"""

from __future__ import annotations

import contextlib
import mmap
import os
import weakref

from . import wire

#: How many files and mappings may be open. Each takes a descriptor, which the calls need too.
OPEN_MAX = 64
#: So much stays in the processor's cache between the socket and the file.
STEP_BYTES = 1 << 18

_OPEN: weakref.WeakSet[object] = weakref.WeakSet()


class Buffer:
    def __init__(self, stream: wire.Stream, length: int) -> None:
        """Reads it from the stream."""
        self._length = length
        self._file = self._open()
        if self._file is None:
            self._data = wire.exactly(stream, length)
            return
        with open(self._file, "wb", closefd=False) as file:
            for start in range(0, length, STEP_BYTES):
                file.write(wire.exactly(stream, min(length - start, STEP_BYTES)))

    def copy(self) -> memoryview | bytearray:
        if self._file is None:
            return bytearray(self._data)
        if len(_OPEN) < OPEN_MAX:
            with contextlib.suppress(OSError):
                mapping = mmap.mmap(self._file, self._length, access=mmap.ACCESS_COPY)
                _OPEN.add(mapping)
                # joblib would take an array whose base is the mapping itself for a `numpy.memmap`.
                return memoryview(mapping)
        copy = bytearray(self._length)
        with open(self._file, "rb", closefd=False) as file:
            file.seek(0)
            file.readinto(copy)
        return copy

    def _open(self) -> int | None:
        """None if there can be no such file. Some builds of Python lack the function."""
        if len(_OPEN) >= OPEN_MAX or not hasattr(os, "memfd_create"):
            return None
        try:
            file = os.memfd_create("windlass-argument")
            close = weakref.finalize(self, os.close, file)
        except OSError:
            return None
        try:
            # A limit on the size of files applies here too, and must show before anything is read.
            os.posix_fallocate(file, 0, self._length)
        except OSError:
            close()
            return None
        _OPEN.add(self)
        return file

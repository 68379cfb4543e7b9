"""Reads the parts of a pickle as one file. Joining them would copy each large argument once more."""

from __future__ import annotations

import io
from typing import IO, Any


def joined(parts: list[bytes]) -> IO[bytes]:
    return io.BytesIO(parts[0]) if len(parts) == 1 else io.BufferedReader(_Parts(parts))


class _Parts(io.RawIOBase):
    def __init__(self, parts: list[bytes]) -> None:
        #: The next one is last.
        self._unread = [memoryview(part) for part in reversed(parts) if part]

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if not self._unread:
            return 0
        part = self._unread.pop()
        length = min(len(part), len(buffer))
        buffer[:length] = part[:length]
        if length < len(part):
            self._unread.append(part[length:])
        return length

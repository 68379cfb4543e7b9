"""Decides what travels apart from its pickle, as one of its buffers. That saves a copy on each side."""

from __future__ import annotations

import pickle
from typing import Any

#: Below this, the allocator has used memory at hand, and a copy into it costs less than a mapping.
BYTES_MIN = 1 << 22


def wrap(value: Any) -> Any:
    """Makes a pickler offer large `bytes` as a buffer, as it does arrays. They are unpickled as they are."""
    return pickle.PickleBuffer(value) if type(value) is bytes and len(value) >= BYTES_MIN else value


def content(buffer: pickle.PickleBuffer) -> bytes | memoryview | None:
    """None if it stays in the pickle. It is a view unless it can never change."""
    view = buffer.raw()
    if len(view) < BYTES_MIN:
        return None
    return view.obj if type(view.obj) is bytes and len(view.obj) == len(view) else view


class Results:
    """Collects the buffers of an answer. They are copied, since it may have to be sent again."""

    def __init__(self) -> None:
        #: Each with whether it is writable.
        self._buffers: list[tuple[bytes, bool]] = []

    def keeps_in_pickle(self, buffer: pickle.PickleBuffer) -> bool:
        data = content(buffer)
        if data is not None:
            self._buffers.append((bytes(data), not buffer.raw().readonly))
        return data is None

    def take(self, head: dict[str, Any]) -> list[bytes]:
        """Returns those since the last time, and describes them in the head."""
        if not self._buffers:
            return []
        taken, self._buffers = self._buffers, []
        head["buffers"] = [(len(data), is_writable) for data, is_writable in taken]
        return [data for data, _ in taken]

"""Brings back what joblib's calls write to a `numpy.memmap`.

joblib's own processes map the same file. A node may lack it, and over NFS, writers of one page would
overwrite each other. So a call gets a copy, and the elements that it has changed are written here.
"""

import threading
from typing import Any

import cloudpickle

from . import copies, joblib_calls
from .errors import WindlassError

cloudpickle.register_pickle_by_value(joblib_calls)

_WRITING = threading.Lock()


class Memmaps:
    """Those that one batch of calls can write to."""

    def __init__(self) -> None:
        #: Stays empty here. On the node, each copy adds itself to this list.
        self.tracked: list[Any] = []
        self._columns: list[Any] = []

    def pickler(self, file: Any, protocol: int, buffer_callback: Any = None) -> copies.Pickler:
        return _Pickler(file, protocol, buffer_callback, self)

    def reduce(self, array: Any) -> Any:
        first_number = len(self._columns)
        self._columns += joblib_calls.columns(array)
        with _WRITING:
            copy = array.copy(order="A")
        return joblib_calls.track, (self.tracked, first_number, copy, array.dtype)

    def apply(self, writes: list[joblib_calls.Write]) -> None:
        for number, indices, old, new in writes:
            elements = self._columns[number].flat
            with _WRITING:
                if (elements[indices] != old).any():
                    raise WindlassError(
                        "several calls have changed the same element of a memmap, each in its own copy; "
                        "give each call its own elements, or return the values"
                    )
                elements[indices] = new


class _Pickler(copies.Pickler):
    def __init__(self, file: Any, protocol: int, buffer_callback: Any, memmaps: Memmaps) -> None:
        super().__init__(file, protocol, buffer_callback)
        self._memmaps = memmaps

    def reducer_override(self, value: Any) -> Any:
        if copies.writes_to_file(value):
            return self._memmaps.reduce(value)
        return super().reducer_override(value)

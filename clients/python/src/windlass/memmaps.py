"""Brings back what joblib's calls write to a `numpy.memmap`.

joblib's own processes map the same file. A node may lack it, and over NFS, writers of one page would
overwrite each other. So a call gets a copy, and the elements that it has changed are written here.
"""

import mmap
import sys
import threading
from typing import Any

import cloudpickle

from . import joblib_calls, notices, paths

cloudpickle.register_pickle_by_value(joblib_calls)

_WRITING = threading.Lock()


class Memmaps:
    """Those that one batch of calls can write to."""

    def __init__(self) -> None:
        #: Stays empty here. On the node, each copy adds itself to this list.
        self.tracked: list[Any] = []
        self._arrays: list[Any] = []

    def pickler(self, file: Any, protocol: int) -> paths.Pickler:
        return _Pickler(file, protocol, self)

    def reduce(self, array: Any) -> Any:
        self._arrays.append(array)
        with _WRITING:
            copy = array.copy(order="A")
        return joblib_calls.track, (self.tracked, len(self._arrays) - 1, copy)

    def apply(self, writes: list[joblib_calls.Write]) -> None:
        for number, indices, old, new in writes:
            elements = joblib_calls.raw(self._arrays[number]).flat
            with _WRITING:
                has_conflict = (elements[indices] != old).any()
                elements[indices] = new
            if has_conflict:
                notices.warn(
                    "several calls have changed the same element of a memmap, each in its own copy, so "
                    "only the last change is kept; give each call its own elements, or return the values"
                )


class _Pickler(paths.Pickler):
    def __init__(self, file: Any, protocol: int, memmaps: Memmaps) -> None:
        super().__init__(file, protocol)
        self._memmaps = memmaps

    def reducer_override(self, value: Any) -> Any:
        if _writes_to_file(value):
            return self._memmaps.reduce(value)
        return super().reducer_override(value)


def _writes_to_file(value: Any) -> bool:
    """Whether it is a writable memmap, or any view of one."""
    numpy = sys.modules.get("numpy")
    if (
        not numpy
        or not isinstance(value, numpy.ndarray)
        or not value.flags.writeable
        or value.dtype.hasobject
    ):
        return False
    while (base := getattr(value, "base", None)) is not None:
        if isinstance(base, mmap.mmap):
            return getattr(value, "mode", None) in ("r+", "w+")
        value = base
    return False

"""Brings back what joblib's calls write to a `numpy.memmap`.

joblib's own processes map the same file. A node may lack it, and over NFS, writers of one page would
overwrite each other. So a call gets a copy, and the elements that it has changed are written here.
"""

import contextlib
import mmap
import sys
import threading
import types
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
        self._columns: list[Any] = []

    def pickler(self, file: Any, protocol: int) -> paths.Pickler:
        return _Pickler(file, protocol, self)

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


def has_memmap(value: object) -> bool:
    """Whether a writable memmap would travel with a value."""
    found = []

    class Finder(paths.Pickler):
        def reducer_override(self, part: Any) -> Any:
            if not _writes_to_file(part):
                return super().reducer_override(part)
            found.append(part)
            return tuple, ()

    # What cannot be pickled is reported when it is sent.
    with contextlib.suppress(Exception):
        Finder(types.SimpleNamespace(write=lambda _: None), 5).dump(value)
    return bool(found)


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

"""What runs on a node so that a write to a copy fails, where the caller expects it in the original.

These functions travel by value, so they use nothing else of this package.
"""

import hashlib
import importlib
import os
import pickle
import types
from collections.abc import Callable
from typing import Any

import cloudpickle

LOST = (
    "Dask would store into a copy of the target on a node, and leave yours unchanged; "
    "assign the result of `compute` to it, or store into storage that all nodes share"
)


def read_only(array: Any) -> Any:
    """Is called while the copy of a memmap is unpickled."""
    array.flags.writeable = False
    return array


def checked_store(module: str, name: str) -> Callable[..., Any]:
    """Stands in for the function with which Dask stores a chunk."""
    store = getattr(importlib.import_module(module), name)
    ndarray = importlib.import_module("numpy").ndarray

    def checked(chunk: Any, target: Any, *args: Any, **kwargs: Any) -> Any:
        if isinstance(target, ndarray) or _lacks_directory(target):
            raise ValueError(LOST)
        # A target that writes to a file or a service stays as it is.
        before = _digest_of_arrays(target, ndarray)
        result = store(chunk, target, *args, **kwargs)
        if _digest_of_arrays(target, ndarray) != before:
            raise ValueError(LOST)
        return result

    return checked


def _lacks_directory(target: object) -> bool:
    """Whether it is an array of Zarr in a directory that only the caller has. Zarr would make another."""
    root = getattr(getattr(target, "store", None), "root", None)
    return isinstance(root, os.PathLike) and not os.path.exists(root)


def _digest_of_arrays(value: object, ndarray: type) -> bytes:
    """Of all arrays that would travel with a value."""
    digest = hashlib.sha256()

    class Finder(cloudpickle.Pickler):  # type: ignore[misc]
        def reducer_override(self, part: Any) -> Any:
            if not isinstance(part, ndarray):
                return super().reducer_override(part)
            digest.update(pickle.dumps(part))
            return tuple, ()

    try:
        Finder(types.SimpleNamespace(write=lambda _: None)).dump(value)
    except (TypeError, pickle.PicklingError):
        # It is no copy, since it cannot travel: the call itself has opened it.
        return b""
    return digest.digest()

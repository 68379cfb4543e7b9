"""What runs on a node around joblib's calls: its initializer, and the search for writes to memmaps.

These functions travel by value, so they use nothing else of this package.
"""

import os
import pickle
from collections.abc import Callable
from typing import Any

#: The number of a column, the flat indices of the elements that have changed, and their old and new bytes.
Write = tuple[int, Any, Any, Any]
#: A unique key, and the pickle of the function and its arguments.
Initializer = tuple[str, bytes]
#: The variable with the key of the initializer that this process has run last. Globals would not last.
INITIALIZED = "PYTHON_WORKER_INITIALIZER"


def call(
    batch: Callable[[], list[Any]], tracked: list[Any], initializer: Initializer | None = None
) -> tuple[list[Any], list[Write]]:
    if initializer:
        key, pickled = initializer
        if os.environ.get(INITIALIZED) != key:
            function, args = pickle.loads(pickled)
            function(*args)
            os.environ[INITIALIZED] = key

    values = batch()
    writes = []
    for number, array, before in tracked:
        indices = (array != before).ravel().nonzero()[0]
        if len(indices):
            writes.append((number, indices, before.flat[indices], array.flat[indices]))
            before.flat[indices] = array.flat[indices]
    return values, writes


def track(tracked: list[Any], first_number: int, array: Any, dtype: Any) -> Any:
    """Is called while the copy of a memmap is unpickled."""
    # NumPy has converted it to the byte order of this machine.
    array = array.astype(dtype, copy=False)
    for number, column in enumerate(columns(array), first_number):
        tracked.append((number, column, column.copy()))
    return array


def columns(array: Any) -> list[Any]:
    """Views of an array, or of each of its fields, in which elements are equal if their bytes are."""
    array = array.__array__()
    if array.dtype.names:
        return [column for name in array.dtype.names for column in columns(array[name])]
    # Integers are compared much faster.
    kind = "u" if array.itemsize in (1, 2, 4, 8) else "V"
    return [array.view(f"{kind}{array.itemsize}")]

"""Describes what an upload leaves behind, in the words of the command line."""

import contextlib
import itertools
import os
import stat
from collections.abc import Sequence

#: How many entries are counted, so that a large data set does not delay the upload.
COUNTED_MAX = 100_000
NAMED_MAX = 3


def summary(top: str, left_out: Sequence[str]) -> str | None:
    """Counts the files at and below these paths, and names the largest; None if there are no files."""
    sizes = dict.fromkeys(left_out[: COUNTED_MAX + 1], 0)
    waiting = [(path, path) for path in sizes]
    files = 0
    seen = len(waiting)
    while waiting:
        named, path = waiting.pop()
        with contextlib.suppress(OSError):
            status = os.lstat(path)
            if not stat.S_ISDIR(status.st_mode):
                files += 1
                sizes[named] += status.st_size
                continue
            with os.scandir(path) as entries:
                below = [(named, entry.path) for entry in itertools.islice(entries, COUNTED_MAX + 1 - seen)]
            seen += len(below)
            waiting += below
    if not files:
        return None

    largest = sorted(sizes, key=lambda path: (-sizes[path], path))[:NAMED_MAX]
    names = ", ".join(f"`{os.path.relpath(path, top)}`" for path in largest)
    if len(sizes) > NAMED_MAX:
        names += f" and {len(sizes) - NAMED_MAX} more"
    least = "at least " if seen > COUNTED_MAX else ""
    return f"{least}{files} file{'' if files == 1 else 's'}, {_size(sum(sizes.values()))}: {names}"


def _size(value: float) -> str:
    units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"]
    while value >= 1024 and len(units) > 1:
        value /= 1024
        del units[0]
    return f"{value:.{int(value < 10 and value % 1 > 0.05)}f} {units[0]}"

"""Makes the calls of one element, from a file and to a file.

`calls` has the function and then the chunks of arguments, behind a table of where each one ends.
`outcome` has a line of JSON, and then the pickled values with the exception that has ended them.
"""

from __future__ import annotations

import json
import os
import pickle
import struct
from typing import Any

from . import DIRECTORY, calling
from .masks import Masks
from .notes import Notes

CALLS = f"{DIRECTORY}/calls"
OUTCOME = f"{DIRECTORY}/outcome"
END = struct.Struct("<Q")


def pack(parts: list[bytes]) -> bytes:
    ends = [END.size * (len(parts) + 1)]
    for part in parts:
        ends.append(ends[-1] + len(part))
    return b"".join([*map(END.pack, ends), *parts])


def _unpack(position: int) -> Any:
    with open(CALLS, "rb") as file:
        file.seek(END.size * position)
        (start,), (end,) = END.iter_unpack(file.read(2 * END.size))
        file.seek(start)
        return pickle.loads(file.read(end - start))


def main(version: str, secret_variables: str, *paths: str) -> None:
    masks = Masks(secret_variables.split(","))
    calling.prepare(list(paths))
    outcome, written = os.path.abspath(OUTCOME), calling.Written()
    notes = Notes()
    [(head, data, _)] = calling.make(
        version, lambda: (_unpack(0), _unpack(1 + int(os.environ["WINDLASS_INDEX"]))), masks=masks
    )
    report = masks.in_json({**head, **notes.take()})
    with open(outcome, "wb") as file:
        file.write(json.dumps({**report, "written": written.names()}).encode() + b"\n")
        file.write(data)
    calling.log(head)
    calling.leave(1 if head else 0)

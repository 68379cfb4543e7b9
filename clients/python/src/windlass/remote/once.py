"""Makes the calls of one element, from a file and to a file.

`function` has the pickled function, and `arguments` the pickled chunk of this element.
`outcome` has a line of JSON, and then the pickled values with the exception that has ended them.
"""

from __future__ import annotations

import json
import os
import pickle
from typing import Any

from . import DIRECTORY, calling
from .masks import Masks
from .notes import Notes

FUNCTION = f"{DIRECTORY}/function"
ARGUMENTS = f"{DIRECTORY}/arguments"
OUTCOME = f"{DIRECTORY}/outcome"


def _load(path: str) -> Any:
    with open(path, "rb") as file:
        return pickle.load(file)


def main(version: str, secret_variables: str, *paths: str) -> None:
    masks = Masks(secret_variables.split(","))
    calling.prepare(list(paths))
    outcome, written = os.path.abspath(OUTCOME), calling.Written()
    notes = Notes()
    [(head, data, _)] = calling.make(version, lambda: (_load(FUNCTION), _load(ARGUMENTS)), masks=masks)
    report = masks.in_json({**head, **notes.take()})
    with open(outcome, "wb") as file:
        file.write(json.dumps({**report, "written": written.names()}).encode() + b"\n")
        file.write(data)
    calling.log(head)
    calling.leave(1 if head else 0)

"""Keeps secrets out of the report of a call, which is an artifact that viewers can read.

The node masks only output. What a function returns on purpose stays as it is.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import Any

#: A shorter value occurs in any text, so the node does not mask it either.
BYTES_MIN = 4


class Masks:
    def __init__(self, variables: Iterable[str] = ()) -> None:
        values = {os.environ.get(variable, "") for variable in variables}
        # A traceback often shows a value as `repr` does.
        texts = values | {repr(value)[1:-1] for value in values}
        self._texts = sorted(
            (text for text in texts if len(text.encode()) >= BYTES_MIN), key=len, reverse=True
        )

    def in_json(self, value: Any) -> Any:
        if isinstance(value, dict):
            return {key: self.in_json(one) for key, one in value.items()}
        if isinstance(value, (list, tuple)):
            return [self.in_json(one) for one in value]
        if isinstance(value, str):
            for text in self._texts:
                value = value.replace(text, "***")
        return value

    def in_pickle(self, data: bytes) -> bytes:
        """Writes a star for each byte, because a pickle has the length of each string."""
        for text in self._texts:
            data = data.replace(text.encode(), b"*" * len(text.encode()))
        return data

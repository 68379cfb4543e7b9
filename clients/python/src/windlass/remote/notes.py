"""Collects what the caller should learn besides the results: warnings, and the versions in use."""

from __future__ import annotations

import sys
import warnings
from typing import Any

from . import versions

#: How many different warnings one answer carries. The log has all of them.
WARNINGS_MAX = 100


class Notes:
    def __init__(self) -> None:
        #: A set that keeps its order.
        self._warnings: dict[tuple[Any, ...], None] = {}
        self._modules: set[str] = set()
        self._log = warnings.showwarning
        warnings.showwarning = self._show

    def take(self) -> dict[str, Any]:
        """What is new since the last time, as plain values for the head of an answer."""
        notes: dict[str, Any] = {}
        if self._warnings:
            taken, self._warnings = self._warnings, {}
            notes["warnings"] = list(taken)
        if len(self._modules) != len(sys.modules):
            before, self._modules = self._modules, set(sys.modules)
            notes["imported"] = list(self._modules - before)
            notes["versions"] = versions.of_imported()
        return notes

    def _show(
        self,
        message: Any,
        category: type[Warning],
        filename: str,
        lineno: int,
        file: Any = None,
        line: Any = None,
    ) -> None:
        self._log(message, category, filename, lineno, file, line)
        if len(self._warnings) < WARNINGS_MAX:
            # By name and with its bases, since the caller may lack the class.
            classes = tuple((one.__module__, one.__name__) for one in category.__mro__)
            self._warnings[str(message), classes, filename, lineno, _module_of(filename)] = None


def _module_of(filename: str) -> str:
    """The name that filters of warnings match. A function that came by value has no module here."""
    frame: Any = sys._getframe()
    while frame and frame.f_code.co_filename != filename:
        frame = frame.f_back
    return str(frame.f_globals.get("__name__", filename)) if frame else filename

"""Finds the versions of Python and of packages, in the same way on a node and in the caller."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Iterable

PYTHON = "Python"


def of_imported() -> dict[str, str]:
    standard = getattr(sys, "stdlib_module_names", ())
    return of(name for name in list(sys.modules) if "." not in name and name not in standard)


def of(modules: Iterable[str]) -> dict[str, str]:
    """The versions of Python and of those top-level modules that have one. It imports nothing."""
    installed = _installed()
    found = {PYTHON: "{}.{}.{}".format(*sys.version_info)}
    for name in modules:
        version = installed.get(name.lower())
        # An ordinary access would load a lazy module, or warn that the attribute is deprecated.
        with contextlib.suppress(AttributeError, KeyError):
            version = version or object.__getattribute__(sys.modules[name], "__dict__")["__version__"]
        # The node uses the caller's cloudpickle, whichever is installed.
        if isinstance(version, str) and name != "cloudpickle":
            found[name] = str(version)
    return found


def _installed() -> dict[str, str]:
    """By distribution. Importing `importlib.metadata` would slow down the start of every call."""
    found: dict[str, str] = {}
    for directory in sys.path:
        with contextlib.suppress(OSError):
            for stem, suffix in map(os.path.splitext, os.listdir(directory)):
                if suffix == ".dist-info":
                    name, _, version = stem.partition("-")
                    found.setdefault(name.lower(), version)
    return found

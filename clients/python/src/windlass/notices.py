"""Tells the caller what is no result: warnings, and versions that differ on a node."""

import contextlib
import functools
import sys
import warnings
from collections.abc import Iterable, Mapping
from typing import Any

from .remote import versions

#: Where `warnings` notes what it has shown, so that a thousand calls do not repeat it.
_SHOWN: dict[Any, Any] = {}


def warn(text: str) -> None:
    """Shows a warning of this package, from a thread in which an exception would lose a call."""
    _show(UserWarning(text), "windlass", 0, "windlass")


def show_remote(node: str, remote: Iterable[Any]) -> None:
    """Shows the warnings that `remote.notes` has collected."""
    for text, classes, filename, line, module in remote:
        _show(_rebuild(f"{text} (on the node {node})", classes), filename, line, module)


def _rebuild(text: str, classes: Iterable[tuple[str, str]]) -> Warning:
    """A warning of the first class that is imported here and can be made from a text."""
    for module, name in classes:
        with contextlib.suppress(Exception):
            category: type = getattr(sys.modules[module], name)
            if issubclass(category, Warning):
                return category(text)
    return UserWarning(text)


def _show(warning: Warning, filename: str, line: int, module: str) -> None:
    with contextlib.suppress(Exception):
        try:
            warnings.warn_explicit(warning, type(warning), filename, line, module, _SHOWN)
        except Warning:
            # A filter has made it an error.
            warnings.showwarning(warning, type(warning), filename, line)


def differences(remote: Mapping[str, str]) -> str:
    """A further line for an error, or nothing if the node has the same versions."""
    own = versions.of(remote)
    differing = []
    for name, there in sorted(remote.items()):
        here = own.get(name) or _version_of_distribution(name)
        if here and here != there:
            differing.append(f"{name} is {there} on the node and {here} here")
    return f"\nversions differ: {'; '.join(differing)}" if differing else ""


@functools.cache
def _version_of_distribution(module: str) -> str | None:
    """For a module that is not imported here and is installed under another name, such as `sklearn`."""
    import importlib.metadata  # It is slow to import, and rarely needed.

    with contextlib.suppress(Exception):
        return importlib.metadata.version(_distributions()[module][0])
    return None


@functools.cache
def _distributions() -> Mapping[str, list[str]]:
    import importlib.metadata

    return importlib.metadata.packages_distributions()

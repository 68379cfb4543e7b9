"""Translates the paths of this machine, which may run Windows or macOS, for nodes, which run Linux."""

import io
import os
import pathlib
import pickle
import sys
from collections.abc import Sequence
from typing import Any

import cloudpickle

from .remote.calling import VERSION
from .target import StrPath

#: Directories that a Mac has and Linux has not. Any other may be mounted on both.
OF_MACOS = (
    "/Users/",
    "/Volumes/",
    "/private/",
    "/Library/",
    "/Applications/",
    "/System/",
    "/opt/homebrew/",
    "/usr/local/Cellar/",
    "/usr/local/opt/",
)


def text(path: StrPath) -> str:
    """With forward slashes. A string is left alone, since it may be no path at all."""
    return path.as_posix() if isinstance(path, pathlib.PurePath) else os.fspath(path)


def working_directory(given: StrPath | None) -> str | None:
    """Where a task starts: relative to the current directory, if a node can have that."""
    if not _may_exist_on_nodes(os.getcwd()):
        return text(given) if given else None
    return os.path.join(os.getcwd(), given) if given else os.getcwd()


def interpreter() -> str:
    """This Python, or else the name of its version in the PATH of a node."""
    return sys.executable if _may_exist_on_nodes(sys.executable) else f"python{VERSION}"


def _may_exist_on_nodes(path: str) -> bool:
    if sys.platform == "darwin":
        return not f"{path}/".startswith(OF_MACOS)
    return path.startswith("/")


class Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Pickles calls. Linux cannot make a `WindowsPath`, so one arrives as a `Path`."""

    def reducer_override(self, value: Any) -> Any:
        if type(value) is pathlib.WindowsPath:
            return pathlib.Path, (value.as_posix(),)
        return super().reducer_override(value)


class _UnpicklerOfWindows(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        found = super().find_class(module, name)
        return pathlib.PurePosixPath if found is pathlib.PosixPath else found


def unpickle(data: bytes, buffers: Sequence[Any] = ()) -> Any:
    """Unpickles a result. Windows cannot make a `PosixPath`, so there one arrives as a `PurePosixPath`."""
    if sys.platform == "win32":
        return _UnpicklerOfWindows(io.BytesIO(data), buffers=buffers).load()
    return pickle.loads(data, buffers=buffers)

"""The files that travel with the calls of an executor."""

import contextlib
import os
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import cloudpickle

from . import remote
from .errors import WindlassError
from .excluded.select import Selector
from .target import StrPath
from .transport import Transport
from .upload import Files, Link, destination, gather, upload

#: A cluster that is short of space keeps an unused upload for 15 minutes.
UPLOAD_SECONDS = 600
MAIN = f"{remote.DIRECTORY}/main.py"
#: Its first argument is the module of `remote` to run.
SCRIPT = b"""import importlib, os, sys
if __name__ == "__main__":
    sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
    importlib.import_module("windlass_remote." + sys.argv[1]).main(*sys.argv[2:])
"""


@dataclass(frozen=True)
class Upload:
    """One version of a bundle as the cluster stores it, which later edits do not change."""

    version: int
    #: The entry in the `files` of a task.
    entry: dict[str, str]


class Bundle:
    """The user's files, the code for the node, and the very cloudpickle that pickles the calls."""

    def __init__(self, transport: Transport, files: Sequence[StrPath]) -> None:
        roots = (destination(one) if _holds_modules(Path(one)) else destination(one).parent for one in files)
        #: What belongs on `sys.path`.
        self.paths = list(dict.fromkeys([".", *(root.as_posix() for root in roots)]))
        self._transport = transport
        # The program may change its directory.
        self._given = [(os.path.join(os.getcwd(), one), destination(one)) for one in files]
        self._selector = Selector()
        self._has_warned = False
        self._lock = threading.RLock()
        self._files: dict[str, Path | Link] = {}
        self._stamps: list[object] = []
        self._version = 0
        self._uploaded: tuple[float, dict[str, str]] | None = None
        self.version()

    def version(self) -> int:
        """A number that grows when a file is edited, added or removed."""
        with self._lock:
            files: dict[str, Path | Link] = {}
            for root, to in self._given:
                files |= gather(root, to, self._selector, warns=not self._has_warned)
            self._has_warned = True
            stamps = [(name, _stamp(path)) for name, path in files.items()]
            if stamps != self._stamps:
                self._files, self._stamps, self._uploaded = files, list(stamps), None
                self._version += 1
            return self._version

    def upload(self) -> Upload:
        """Uploads the current files, unless that was done recently."""
        with self._lock:
            version = self.version()
            if not self._uploaded or time.monotonic() > self._uploaded[0] + UPLOAD_SECONDS:
                self._uploaded = time.monotonic(), upload(self._transport, {**self._files, **_runtime()})
            return Upload(version, self._uploaded[1])

    def renew(self, earlier: Upload) -> Upload:
        """Returns an earlier upload, after sending it again if the cluster may have dropped it.

        That is impossible after an edit, and the cluster then refuses a run whose files it has dropped.
        A local copy would prevent this rare error, but cost up to 1 GiB of disk for each version.
        """
        with self._lock:
            is_recent = self._uploaded and time.monotonic() <= self._uploaded[0] + UPLOAD_SECONDS
            if is_recent or earlier.version != self._version:
                return earlier
            # A file that was removed meanwhile must not fail the calls that use the earlier upload.
            with contextlib.suppress(WindlassError):
                if self.version() == earlier.version:
                    self.upload()
            return earlier


def _stamp(path: Path | Link) -> object:
    if isinstance(path, Link):
        return path.target
    with contextlib.suppress(OSError):
        status = path.stat()
        return status.st_ino, status.st_size, status.st_mtime_ns
    return None


def _holds_modules(path: Path) -> bool:
    """Whether it belongs on `sys.path` itself, unlike a module or a package."""
    return path.suffix in (".zip", ".whl") or path.is_dir() and not (path / "__init__.py").exists()


def _runtime() -> Files:
    packages = {"cloudpickle": cloudpickle.__file__, "windlass_remote": remote.__file__}
    modules = {
        f"{remote.DIRECTORY}/{name}/{module.name}": module
        for name, init in packages.items()
        for module in Path(init).parent.glob("*.py")
    }
    return {**modules, MAIN: SCRIPT}

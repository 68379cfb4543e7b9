"""Sends files that travel with a job."""

import json
import os
import secrets
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from .errors import WindlassError
from .target import StrPath
from .transport import Request, Transport

LEFT_OUT = {".git", "__pycache__"}
PIECE_BYTES = 1 << 20

#: The files of an upload by their paths in the directory of a task.
Files = Mapping[str, Path | bytes]


def destination(given: StrPath) -> Path:
    """Where a path is in the directory of a task: as given if it is below the current one, else by name."""
    path = Path(os.path.normpath(given))
    return Path(path.resolve().name) if path.anchor or ".." in path.parts else path


def gather(root: Path, to: Path) -> dict[str, Path]:
    """The file, or all files of the directory, by where they go."""
    if not root.is_dir():
        if not root.is_file():
            raise WindlassError(f"cannot upload `{root}`: there is no such file or directory")
        return {to.as_posix(): root}
    files = {}
    for directory, directories, names in os.walk(root, onerror=_unreadable):
        directories[:] = [name for name in directories if name not in LEFT_OUT]
        for path in (Path(directory, name) for name in names + directories):
            if path.is_file():
                files[(to / path.relative_to(root)).as_posix()] = path
            elif path.is_symlink():
                raise WindlassError(f"cannot upload `{path}`: the link is not to a file; name the files")
    return files


def upload(transport: Transport, files: Files) -> dict[str, str]:
    """Uploads files, and returns what a task names them by."""
    for name in files:
        if not name.isprintable() or set(name) & set('"\\'):
            raise WindlassError(f"cannot upload {name!r}: the name is not supported; rename it")
    boundary = secrets.token_hex(16)
    headers = {"content-type": f"multipart/form-data; boundary={boundary}"}
    request = Request("POST", "/files", headers=headers, body=lambda: _form(files, boundary))
    return {"tree": transport.call(request, json.load)["tree"]}


def uploaded(transport: Transport, paths: Iterable[Any]) -> list[Any]:
    """Uploads the paths in the `files` of a job, and leaves its other entries as they are."""
    if isinstance(paths, str | os.PathLike | Mapping):
        raise TypeError(f"`files` is a list of paths, such as [{paths!r}]")
    return [
        {
            "path": os.fspath(one).replace(os.sep, "/"),
            **upload(transport, gather(Path(one), destination(one))),
        }
        if isinstance(one, str | os.PathLike)
        else one
        for one in paths
    ]


def _form(files: Files, boundary: str) -> Iterator[bytes]:
    for name, content in files.items():
        kind = "executable" if isinstance(content, Path) and os.access(content, os.X_OK) else "file"
        head = f'--{boundary}\r\ncontent-disposition: form-data; name="{kind}"; filename="{name}"\r\n\r\n'
        yield head.encode()
        yield from _read(content) if isinstance(content, Path) else [content]
        yield b"\r\n"
    yield f"--{boundary}--\r\n".encode()


def _read(path: Path) -> Iterator[bytes]:
    try:
        with path.open("rb") as file:
            while piece := file.read(PIECE_BYTES):
                yield piece
    except OSError as error:
        _unreadable(error)


def _unreadable(error: OSError) -> None:
    """The transport would take an `OSError` for a broken connection."""
    raise WindlassError(f"cannot upload `{error.filename}`: {error.strerror}") from None

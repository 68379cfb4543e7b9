"""Sends files that travel with a job."""

import json
import os
import secrets
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NoReturn

from . import notices
from .errors import WindlassError
from .excluded.select import Selector
from .excluded.summary import summary
from .target import StrPath
from .transport import Request, Transport

PIECE_BYTES = 1 << 20


@dataclass(frozen=True)
class Link:
    """A symbolic link within an uploaded directory."""

    #: Relative, and with forward slashes.
    target: str


#: The files of an upload by their paths in the directory of a task.
Files = Mapping[str, Path | Link | bytes]


def destination(given: StrPath) -> Path:
    """Where a path is in the directory of a task: as given if it is below the current one, else by name."""
    path = Path(os.path.normpath(given))
    return Path(path.resolve().name) if path.anchor or ".." in path.parts else path


def gather(
    root: StrPath, to: Path, selector: Selector, warns: bool = True, named: Iterable[StrPath] = ()
) -> dict[str, Path | Link]:
    """The file, or the files of the directory that are not excluded, by where they go.

    What is `named` is uploaded too, so it does not count as left out.
    """
    given = os.fspath(root)
    if not os.path.isdir(given):
        if not os.path.isfile(given):
            raise WindlassError(f"cannot upload `{given}`: there is no such file or directory")
        return {to.as_posix(): Path(given)}

    top = os.path.realpath(given)
    is_named = os.path.basename(given.rstrip("/" + os.sep)) not in (".", "..")
    left_out: list[str] = []
    try:
        entries = list(selector.files(top, is_named, left_out))
    except OSError as error:
        _unreadable(error)
    sent_by_name = {os.fspath(path.parent.resolve() / path.name) for path in map(Path, named)}
    left_out = [path for path in left_out if path not in sent_by_name]
    if warns and (what := summary(top, left_out)):
        notices.warn(f"the upload of `{given}` leaves out {what}; see `windlass help files`")

    links = _links(Path(top), entries)
    start = len(os.path.join(top, ""))
    return {
        (to / one.path[start:]).as_posix(): links.get(one.path) or Path(one.path)
        for one in entries
        if one.is_symlink() or one.is_file()
    }


def _links(top: Path, entries: list[os.DirEntry[str]]) -> dict[str, Link]:
    """The links among the entries, which must lead to what is sent too."""
    paths = [Path(entry.path) for entry in entries if entry.is_symlink()]
    if not paths:
        return {}
    sent = {Path(entry.path) for entry in entries if entry.is_symlink() or entry.is_file()}
    sent |= {above for path in sent for above in path.parents[: len(path.parts) - len(top.parts)]}

    def arrives(path: Path) -> bool:
        if not path.is_relative_to(top):
            return False
        steps = [path, *path.parents][: len(path.parts) - len(top.parts)]
        return all(Path(os.path.realpath(step.parent), step.name) in sent for step in steps)

    links = {}
    for path in paths:
        real = Path(os.path.realpath(path))
        if real not in sent or not path.exists():
            raise WindlassError(
                f"cannot upload `{path}`: the link is not to a file that is uploaded with it; "
                "exclude it in `.windlassignore`, and if the task needs it, name it in `files`"
            )
        # A link on the way is kept if possible, since a rerun may change it.
        written = Path(os.path.normpath(path.parent / os.readlink(path)))
        target = written if arrives(written) and Path(os.path.realpath(written)) == real else real
        links[os.fspath(path)] = Link(Path(os.path.relpath(target, path.parent)).as_posix())
    return links


def upload(transport: Transport, files: Files) -> dict[str, str]:
    """Uploads files, and returns what a task names them by."""
    for name in files:
        if not name.isprintable() or set(name) & set('"\\'):
            raise WindlassError(f"cannot upload {name!r}: the name is not supported; rename it")
    boundary = secrets.token_hex(16)
    headers = {"content-type": f"multipart/form-data; boundary={boundary}"}
    request = Request("POST", "/files", headers=headers, body=lambda: _form(files, boundary))
    return {"tree": transport.call(request, json.load)["tree"]}


def upload_items(transport: Transport, items: Iterable[Mapping[str, object]]) -> dict[str, str]:
    """Uploads a list, and returns the `items` of a task."""
    body = json.dumps(list(items)).encode()
    headers = {"content-type": "application/octet-stream"}
    request = Request("POST", "/lists", {"kind": "json"}, headers, lambda: body)
    return {"blob": transport.call(request, json.load)["blob"], "kind": "json"}


def uploaded(transport: Transport, paths: Iterable[Any]) -> list[Any]:
    """Uploads the paths in the `files` of a job, and leaves its other entries as they are."""
    if isinstance(paths, str | os.PathLike | Mapping):
        raise TypeError(f"`files` is a list of paths, such as [{paths!r}]")
    selector = Selector()
    paths = list(paths)
    named = [one for one in paths if isinstance(one, str | os.PathLike)]
    return [
        {
            "path": os.fspath(one).replace(os.sep, "/"),
            **upload(transport, gather(one, destination(one), selector, named=named)),
        }
        if isinstance(one, str | os.PathLike)
        else one
        for one in paths
    ]


def _form(files: Files, boundary: str) -> Iterator[bytes]:
    for name, content in files.items():
        kind = "executable" if isinstance(content, Path) and os.access(content, os.X_OK) else "file"
        if isinstance(content, Link):
            kind, content = "link", os.fsencode(content.target)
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


def _unreadable(error: OSError) -> NoReturn:
    """The transport would take an `OSError` for a broken connection."""
    raise WindlassError(f"cannot upload `{error.filename}`: {error.strerror}") from None

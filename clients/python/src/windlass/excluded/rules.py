"""Reads a `.gitignore` or a `.windlassignore`, however an editor has saved it.

A rule that is not understood would send what was meant to stay, so none is dropped without a word.
"""

import codecs
import contextlib
import functools
import os
import re
from dataclasses import dataclass

from ..errors import WindlassError

BYTES_MAX = 4 << 20
#: The files that keep a directory in git.
KEEPERS = (b".gitignore", b".gitkeep", b".keep")
#: Lines end with LF, CRLF or CR. The usual rules for macOS have a CR between brackets.
LINE_END = re.compile(rb"\r?\n|(?<!\[)\r")
#: The parts of a pattern: `**` as a whole name, an escape, a class, or one byte.
PART = re.compile(rb"(?<![^/])\*\*(?:/|\Z)|\\.|\[[!^]?\]?[^\]]*\]|.", re.DOTALL)
WILDCARDS = {b"**/": rb"(?:.*/)?", b"**": rb".+", b"*": rb"[^/]*", b"?": rb"[^/]"}


@dataclass(frozen=True)
class Dialect:
    """Whose file it is."""

    is_git: bool
    ignores_case: bool = False


WINDLASS = Dialect(is_git=False)


@dataclass(frozen=True)
class _Pattern:
    expression: bytes
    ignores: bool
    only_directories: bool


class _Patterns:
    """One expression for many patterns, since an executor matches all its files before each call."""

    def __init__(self, patterns: list[_Pattern], dialect: Dialect) -> None:
        self._last_first = patterns[::-1]
        groups = b"|".join(b"(%s)" % pattern.expression for pattern in self._last_first)
        self._expression = re.compile(groups, re.DOTALL | (re.IGNORECASE if dialect.ignores_case else 0))

    def ignores(self, path: bytes) -> bool | None:
        found = self._expression.fullmatch(path)
        return self._last_first[found.lastindex - 1].ignores if found and found.lastindex else None


@dataclass(frozen=True)
class Rules:
    """The rules of one file."""

    #: The directory for which they hold, with a separator at its end.
    _prefix: str
    _of_files: _Patterns
    _of_directories: _Patterns
    #: The directories on the paths of its `!` patterns.
    _on_the_way: _Patterns
    #: Whether it has a `!` pattern for more than the files that keep a directory in git.
    has_exceptions: bool

    def ignores(self, path: str, is_dir: bool) -> bool | None:
        """Whether the last pattern that matches a path ignores it; None if none matches."""
        return (self._of_directories if is_dir else self._of_files).ignores(self._below(path))

    def reaches_into(self, directory: str) -> bool:
        """Whether a `!` pattern names something below this directory by its path."""
        return bool(self._on_the_way.ignores(self._below(directory)))

    def _below(self, path: str) -> bytes:
        return os.fsencode(path.removeprefix(self._prefix).replace(os.sep, "/"))


def read(file: str, directory: str, dialect: Dialect) -> list[Rules]:
    """The rules in a file for what is in `directory`, if there is such a file."""
    if not os.path.isfile(file):
        return []
    with open(file, "rb") as opened:
        text = opened.read(BYTES_MAX + 1)
    try:
        return [_parse(text, directory, dialect)]
    except ValueError as error:
        raise WindlassError(f"cannot use `{file}`: {error}") from None


@functools.lru_cache(maxsize=256)
def _parse(text: bytes, directory: str, dialect: Dialect) -> Rules:
    if len(text) > BYTES_MAX:
        raise ValueError("it has more than 4 MiB")
    patterns, on_the_way, has_exceptions = [], [], False
    for number, marked in enumerate(LINE_END.split(_from_utf16(text)), 1):
        # Files that were joined have a byte order mark in the middle.
        line = marked.removeprefix(codecs.BOM_UTF8)
        is_utf8 = line.startswith(b"#") or line.decode(errors="ignore").encode() == line
        if b"\0" in line or not (is_utf8 or dialect.is_git):
            raise ValueError(f"line {number} is not text in UTF-8; save the file as UTF-8")
        line = line if line.endswith(b"\\ ") else line.rstrip()
        if not line or line.startswith(b"#"):
            continue

        try:
            patterns.append(_pattern(line, dialect))
        except re.error as error:
            # For git, a pattern that it cannot read matches nothing.
            if not dialect.is_git:
                raise ValueError(f"line {number} is not a pattern: {error.msg}") from None

        if line.startswith(b"!"):
            wanted = line[1:].strip(b"/")
            has_exceptions |= wanted not in KEEPERS
            for slash in re.finditer(b"/", wanted):
                with contextlib.suppress(re.error):
                    on_the_way.append(_pattern(b"/" + wanted[: slash.start()], dialect))

    of_files = [pattern for pattern in patterns if not pattern.only_directories]
    return Rules(
        os.path.join(directory, ""),
        _Patterns(of_files, dialect),
        _Patterns(patterns, dialect),
        _Patterns(on_the_way, dialect),
        has_exceptions,
    )


def _from_utf16(text: bytes) -> bytes:
    """The text in UTF-8, also if it is UTF-16 with a byte order mark, as PowerShell writes it."""
    if not text.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return text
    try:
        decoded = text.decode("utf-16")
    except UnicodeError:
        return text
    # Lines that a shell has appended in UTF-8 would pass for letters of other scripts.
    is_mixed = text.endswith(b"\n") and not decoded.endswith("\n")
    return text if is_mixed else decoded.encode()


def _pattern(line: bytes, dialect: Dialect) -> _Pattern:
    glob = line.removeprefix(b"!").removesuffix(b"/")
    # Without a slash it is a name, in any directory.
    glob = glob.removeprefix(b"/") if b"/" in glob else b"**/" + glob
    expression = b""
    open_braces = 0
    for part in PART.findall(glob):
        # Braces mean nothing to git.
        if part == b"{" and not dialect.is_git:
            expression += b"(?:"
            open_braces += 1
        elif part == b"," and open_braces:
            expression += b"|"
        elif part == b"}" and not dialect.is_git:
            expression += b")"
            open_braces -= 1
        else:
            expression += _translate(part)
    re.compile(expression)
    return _Pattern(expression, ignores=not line.startswith(b"!"), only_directories=line.endswith(b"/"))


def _translate(part: bytes) -> bytes:
    if part in WILDCARDS:
        return WILDCARDS[part]
    if part == b"\\":
        raise re.error("it ends in a backslash")
    if part.startswith(b"[") and len(part) > 1:
        is_negated = part.startswith((b"[!", b"[^"))
        members = part[2:-1] if is_negated else part[1:-1]
        ranges = b"-".join(re.escape(one) for one in members.split(b"-"))
        return (b"[^%s]" if is_negated else b"[%s]") % ranges
    return re.escape(part.removeprefix(b"\\"))

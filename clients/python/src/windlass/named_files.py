"""Describes the small files that a command names, so that a node with a stale copy does not start it.

The node compares them. Only the submitter can choose them, and this follows the choice of `windlass run`.
"""

import contextlib
import itertools
import json
import os
import re
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

#: The limits of the node.
COUNT_MAX = 4
BYTES_MAX = 64 << 10
PATH_BYTES_MAX = 255
#: So many words, and so many entries of a script's directory, are looked at.
WORDS_MAX = 200
ENTRIES_MAX = 1000
#: How far the time of a file may lag behind this machine's clock.
LAG_MS_MAX = 2000
SHELLS = ("sh", "ash", "bash", "dash", "fish", "ksh", "mksh", "zsh")
#: Other files may be outputs, which differ between nodes for good reason.
SCRIPTS = (".R", ".bash", ".jl", ".js", ".lua", ".mjs", ".pl", ".py", ".rb", ".sh", ".ts")


def headers(task: Mapping[str, Any]) -> dict[str, str]:
    """For the submission of a task that starts in the current directory, if it has a `cwd`.

    Whoever names the nodes means their files.
    """
    nodes = task.get("nodes")
    has_names = isinstance(nodes, Mapping) and nodes.get("names")
    if not task.get("cwd") or has_names or task.get("each_node") not in (None, False):
        return {}

    files: dict[str, dict[str, object]] = {}
    for path in _candidates(task["command"]):
        if path not in files and (file := _describe(path)):
            files[path] = file
        if len(files) == COUNT_MAX:
            break
    return {"windlass-expected-files": json.dumps(list(files.values()))} if files else {}


def _candidates(command: Sequence[str]) -> Iterator[str]:
    """The paths that may be inputs, the likeliest first."""
    words: list[str] = []
    values: list[str] = []
    for before, word in itertools.pairwise(["", *command[:WORDS_MAX]]):
        # A program without a slash is found in the PATH.
        is_in_path = not before and word == command[0] and "/" not in word
        follows_output_flag = before.startswith("-") and "=" not in before and _is_output(before)
        if not is_in_path and not follows_output_flag:
            words.append(word)
        name, _, value = word.partition("=")
        if value and not _is_output(name):
            values.append(value)

    named = [*words, *_inner_scripts(command), *values]
    yield from named
    if script := next((path for path in named if path.endswith(SCRIPTS) and _describe(path)), None):
        yield from _beside(script)


def _is_output(option: str) -> bool:
    name = option.lstrip("-")
    return name == "o" or name.startswith("out")


def _inner_scripts(command: Sequence[str]) -> Iterator[str]:
    """The scripts that a shell's text names, and those that `python -m` would run."""
    has_shell = any(os.path.basename(word) in SHELLS for word in command)
    words = re.findall(r"""[^\s;&|()'"]+""", " ".join(command)) if has_shell else command
    has_python = False
    for before, word in itertools.pairwise(["", *words[:WORDS_MAX]]):
        if has_python and before == "-m":
            module = word.replace(".", "/")
            yield from (f"{module}.py", f"{module}/__main__.py")
        elif has_shell and word.endswith(SCRIPTS) and not before.endswith(">"):
            yield word
        has_python |= "python" in word


def _beside(script: str) -> list[str]:
    """The files in a script's directory that have its extension, the most recently changed first."""
    parent = os.path.dirname(script)
    extension = script[script.rindex(".") :]
    dated = []
    with contextlib.suppress(OSError), os.scandir(parent or ".") as entries:
        for entry in itertools.islice(entries, ENTRIES_MAX):
            if entry.name.endswith(extension) and entry.is_file():
                dated.append((-entry.stat().st_mtime_ns, os.path.join(parent, entry.name)))
    return [path for _, path in sorted(dated)]


def _describe(path: str) -> dict[str, object] | None:
    """None unless it is the relative path of a small regular file."""
    is_relative = path.isprintable() and not os.path.isabs(path)
    if not is_relative or len(path.encode()) > PATH_BYTES_MAX or not os.path.isfile(path):
        return None
    try:
        with open(path, "rb") as file:
            changed_ms = os.fstat(file.fileno()).st_ctime_ns // 1_000_000
            content = file.read(BYTES_MAX + 1)
    except OSError:
        return None
    if len(content) > BYTES_MAX:
        return None

    # FNV-1a with 64 bits.
    digest = 0xCBF29CE484222325
    for byte in content:
        digest = ((digest ^ byte) * 0x100000001B3) & 0xFFFFFFFFFFFFFFFF
    since_ms = max(changed_ms, time.time_ns() // 1_000_000 - LAG_MS_MAX)
    return {"path": path, "digest": digest, "since_ms": since_ms}

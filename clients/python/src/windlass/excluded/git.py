"""Asks git which files of a repository it tracks, and where it keeps rules besides `.gitignore`."""

import bisect
import functools
import os
import subprocess
import warnings
from pathlib import Path

from ..target import user_directory

#: Git sets these for its hooks, and they may name another repository.
VARIABLES = ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR")


def is_repository(directory: str) -> bool:
    return os.path.exists(os.path.join(directory, ".git"))


class Repository:
    """A work tree of git. Without git, the files of rules are looked for in their usual places."""

    def __init__(self, root: str) -> None:
        self._root = root
        usual = user_directory("XDG_CONFIG_HOME", ".config") / "git/ignore"
        of_user = self._line("config", "--path", "core.excludesFile") or usual
        own = self._line("rev-parse", "--git-path", "info/exclude") or ".git/info/exclude"
        #: The user's file of rules and that of the repository, which overrides it. They need not exist.
        self.excludes = [os.path.join(root, of_user), os.path.join(root, own)]
        self.ignores_case = self._line("config", "--bool", "core.ignoreCase") == "true"

    def first_tracked(self, path: str) -> str | None:
        """The first tracked path that is this one or below it."""
        parts = Path(path).relative_to(self._root).parts
        at = bisect.bisect_left(self._tracked, parts)
        if at == len(self._tracked) or self._tracked[at][: len(parts)] != parts:
            return None
        return os.path.join(self._root, *self._tracked[at])

    @functools.cached_property
    def _tracked(self) -> list[tuple[str, ...]]:
        try:
            listed = self._git("ls-files", "-z")
        except OSError as error:
            text = f"what git ignores in `{self._root}` is not uploaded, even if git tracks it: {error}"
            warnings.warn(text, stacklevel=1)
            return []
        return sorted(tuple(path.split("/")) for path in listed.split("\0") if path)

    def _line(self, *arguments: str) -> str | None:
        try:
            return self._git(*arguments).removesuffix("\n")
        except OSError:
            return None

    def _git(self, *arguments: str) -> str:
        ran = subprocess.run(
            # That setting names a program, which reading the index would start.
            ["git", "-c", "core.fsmonitor=", *arguments],
            cwd=self._root,
            env={name: value for name, value in os.environ.items() if name not in VARIABLES},
            stdin=subprocess.DEVNULL,
            capture_output=True,
        )
        if ran.returncode:
            raise OSError(ran.stderr.decode(errors="replace").partition("\n")[0])
        return os.fsdecode(ran.stdout)

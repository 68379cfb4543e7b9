"""Walks a directory, and leaves out what is excluded.

`.windlassignore` decides first, for or against. Otherwise what git tracks is sent, and the rest unless git
ignores it.
"""

import functools
import os
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from . import rules
from .git import Repository, is_repository
from .rules import Rules

#: Python's caches change while a program runs, and would replace its warm workers.
NEVER_SENT = (".git", "__pycache__")
#: A name that only a rule for everything matches.
ANY_NAME = "any-name.windlass"


@dataclass(frozen=True)
class _Scope:
    """The rules that hold in a directory. A later one overrides an earlier one."""

    own: tuple[Rules, ...] = ()
    of_git: tuple[Rules, ...] = ()
    repository: Repository | None = None
    #: Git ignores the directory, and so all that it does not track there.
    is_ignored: bool = False

    def git_ignores(self, path: str, is_dir: bool) -> bool:
        return self.is_ignored or bool(_ignores(self.of_git, path, is_dir))

    def with_own(self, directory: str) -> "_Scope":
        found = rules.read(os.path.join(directory, ".windlassignore"), directory, rules.WINDLASS)
        return replace(self, own=(*self.own, *found))


class Selector:
    """It reads the rules anew for each walk, but asks git only once about each repository."""

    def __init__(self) -> None:
        self._open = functools.cache(Repository)

    def files(self, top: str, is_named: bool, left_out: list[str]) -> Iterator[os.DirEntry[str]]:
        """What is sent of `top`, except for directories. Its path has no links.

        If it `is_named`, the user has asked for it by its name. What is excluded is added to `left_out`.
        """
        waiting = [(top, self._enter_wanted(self._above(top), top, is_named))]
        while waiting:
            directory, scope = waiting.pop()
            with os.scandir(directory) as listed:
                entries = [entry for entry in listed if entry.name not in NEVER_SENT]
            for entry in entries:
                is_dir = entry.is_dir(follow_symlinks=False)
                if not is_dir and _is_sent(scope, entry.path):
                    yield entry
                elif is_dir and (inner := self._visit(scope, entry.path)):
                    waiting.append((entry.path, inner))
                else:
                    left_out.append(entry.path)

    def _visit(self, scope: _Scope, directory: str) -> _Scope | None:
        """The rules within a directory, unless nothing of it is sent."""
        windlass_ignores = _ignores(scope.own, directory, is_dir=True)
        if windlass_ignores is not None:
            return None if windlass_ignores else self._enter_wanted(scope, directory, is_named=True)
        if not scope.git_ignores(directory, is_dir=True):
            return self._enter(scope, directory, is_ignored=False)

        tracked = scope.repository and scope.repository.first_tracked(directory)
        has_exceptions = any(own.reaches_into(directory) for own in scope.own)
        if not tracked and not (has_exceptions and os.access(directory, os.R_OK)):
            return None
        # A directory that is tracked itself is a submodule.
        return self._enter(scope, directory, is_ignored=tracked != directory)

    def _above(self, top: str) -> _Scope:
        """The rules of the directories above `top`, which count only in a repository."""
        scope = _Scope()
        parents = [os.fspath(parent) for parent in Path(top).parents]
        root = next((directory for directory in [top, *parents] if is_repository(directory)), None)
        if root is None:
            return scope
        for directory in reversed(parents):
            if len(directory) < len(root):
                scope = scope.with_own(directory)
            else:
                scope = self._enter(scope, directory, scope.git_ignores(directory, is_dir=True))
        return scope

    def _enter(self, outer: _Scope, directory: str, is_ignored: bool) -> _Scope:
        scope = replace(outer.with_own(directory), is_ignored=is_ignored)
        if is_ignored:
            return scope
        files = [os.path.join(directory, ".gitignore")]
        if is_repository(directory):
            repository = self._open(directory)
            files = [*repository.excludes, *files]
            # The rules of a repository end at the next one.
            scope = replace(scope, repository=repository, of_git=() if scope.repository else scope.of_git)
        dialect = rules.Dialect(True, ignores_case=bool(scope.repository and scope.repository.ignores_case))
        found = [one for file in files for one in rules.read(file, directory, dialect)]
        return replace(scope, of_git=(*scope.of_git, *found))

    def _enter_wanted(self, outer: _Scope, directory: str, is_named: bool) -> _Scope:
        """Enters a directory that the user wants even if git ignores it.

        If it `is_named`, that also holds if git ignores everything in it, as with `data/*`.
        """
        anything = os.path.join(directory, ANY_NAME)
        if outer.git_ignores(directory, is_dir=True) or (is_named and outer.git_ignores(anything, False)):
            outer = replace(outer, of_git=())
        scope = self._enter(outer, directory, is_ignored=False)
        if is_named and scope.of_git and not is_repository(directory):
            # Its own `.gitignore` may be a `*`, as many tools leave it.
            last = scope.of_git[-1]
            if not last.has_exceptions and last.ignores(anything, is_dir=False):
                return replace(scope, of_git=scope.of_git[:-1])
        return scope


def _is_sent(scope: _Scope, file: str) -> bool:
    windlass_ignores = _ignores(scope.own, file, is_dir=False)
    if windlass_ignores is not None:
        return not windlass_ignores
    if not scope.git_ignores(file, is_dir=False):
        return True
    return bool(scope.repository and scope.repository.first_tracked(file))


def _ignores(files: tuple[Rules, ...], path: str, is_dir: bool) -> bool | None:
    for one in reversed(files):
        if (found := one.ignores(path, is_dir)) is not None:
            return found
    return None

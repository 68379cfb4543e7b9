"""Answers `backend="windlass"`, which cannot work: a name does not say which executor is meant."""

import importlib.util
import sys
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any, NoReturn

from .errors import WindlassError

NAME = "windlass"
MODULE = "joblib.parallel"


def reserve() -> None:
    """Waits for joblib instead of importing it, since that takes long and most users lack it."""
    if parallel := sys.modules.get(MODULE):
        _reserve_in(parallel)
    else:
        sys.meta_path.insert(0, _Finder())


def _reserve_in(parallel: ModuleType) -> None:
    getattr(parallel, "BACKENDS", {}).setdefault(NAME, _refuse)


class _Finder:
    """Lets the other finders find joblib.

    It stays in `sys.meta_path`, since a thread that is going through that list would skip a finder.
    """

    def __init__(self) -> None:
        self._was_asked = False

    def find_spec(self, name: str, *_: object, **__: object) -> ModuleSpec | None:
        if name != MODULE or self._was_asked:
            return None
        self._was_asked = True
        spec: Any = importlib.util.find_spec(name)
        if spec is None or not hasattr(spec.loader, "exec_module"):
            return None
        spec.loader = _Loader(spec)
        found: ModuleSpec = spec
        return found


class _Loader:
    """Hands the module back to its own loader, and adds the name when that is done."""

    def __init__(self, spec: Any) -> None:
        self._spec = spec
        self._loader = spec.loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        self._spec.loader = module.__loader__ = self._loader
        self._loader.exec_module(module)
        _reserve_in(module)


def _refuse(*_: object, **__: object) -> NoReturn:
    raise WindlassError(
        f'leave out `backend="{NAME}"`, and call joblib within '
        "`with windlass.Executor(4) as pool, pool.joblib():`"
    )

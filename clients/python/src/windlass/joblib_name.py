"""Answers `backend="windlass"`, which cannot work: a name does not say which executor is meant."""

import sys
from typing import NoReturn

from .errors import WindlassError

NAME = "windlass"


def reserve() -> None:
    """Does nothing unless joblib is imported already, since that takes long and most users lack it."""
    parallel = sys.modules.get("joblib.parallel")
    if parallel is not None and NAME not in getattr(parallel, "BACKENDS", [NAME]):
        parallel.BACKENDS[NAME] = _refuse


def _refuse(*_: object, **__: object) -> NoReturn:
    raise WindlassError(
        f'leave out `backend="{NAME}"`, and call joblib within '
        "`with windlass.Executor(4) as pool, pool.joblib():`"
    )

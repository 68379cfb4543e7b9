"""Runs commands and Python functions on a Windlass cluster.

`Client` submits jobs and follows their runs. `Executor` runs functions, as a `concurrent.futures.Executor`.
"""

from . import joblib_name
from .client import Client
from .errors import (
    CannotPickle,
    CannotStart,
    CannotUnpickle,
    InitializerFailed,
    NodeLost,
    OutOfMemory,
    ProcessDied,
    Refused,
    RemoteTraceback,
    ResultRemoved,
    TaskError,
    TimedOut,
    Unreachable,
    WindlassError,
)
from .executor import Executor
from .future import Future
from .listing import RunSummary
from .run import End, Output, Run
from .version import __version__ as __version__

__all__ = [
    "CannotPickle",
    "CannotStart",
    "CannotUnpickle",
    "Client",
    "End",
    "Executor",
    "Future",
    "InitializerFailed",
    "NodeLost",
    "OutOfMemory",
    "Output",
    "ProcessDied",
    "Refused",
    "RemoteTraceback",
    "ResultRemoved",
    "Run",
    "RunSummary",
    "TaskError",
    "TimedOut",
    "Unreachable",
    "WindlassError",
]

joblib_name.reserve()

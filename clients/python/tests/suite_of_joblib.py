"""A plugin of pytest that adds warm workers to each test that joblib runs for all back ends with processes.

Use it as `pytest -p suite_of_joblib --pyargs joblib.test.test_parallel`.
"""

import multiprocessing
import re

import joblib
import pytest

from windlass import Executor
from windlass.joblib_backend import _Backend

NAME = "windlass"
WORKERS = 4
#: `docs/reference/python.md` explains each.
DIFFERENCES = (
    r"test_auto_memmap_on_arrays_from_generator",
    r"test_backend_nesting_level\[\w+-windlass-",
    r"test_error_capture",
    r"test_memmapping_leaks",
    r"test_nested_loop\[(?!threading|sequential)\w+-windlass",
    r"test_parallel_with_interactively_defined_functions",
)

# Several tests observe their calls through a `multiprocessing.Manager`, which needs the key of this process.
KEY = bytes(multiprocessing.current_process().authkey)
POOL = Executor(
    WORKERS, cpus=0.1, initializer=lambda: setattr(multiprocessing.current_process(), "authkey", KEY)
)


class Backend(_Backend):
    def __init__(self, nesting_level=None, **options):
        super().__init__(POOL._runner, WORKERS, splits_batches=False)
        self.nesting_level = nesting_level
        self.backend_kwargs = options


joblib.register_parallel_backend(NAME, Backend)


@pytest.hookimpl(tryfirst=True)
def pytest_generate_tests(metafunc):
    for backends in (metafunc.module.PROCESS_BACKENDS, metafunc.module.PARALLEL_BACKENDS):
        if NAME not in backends:
            backends.append(NAME)


def pytest_collection_modifyitems(items):
    items[:] = [item for item in items if _is_for_windlass(item)]
    for item in items:
        if any(re.match(pattern, item.name) for pattern in DIFFERENCES):
            # After the expected error, a pool of `multiprocessing` may hang for ever in `terminate`.
            may_hang = "[multiprocessing-" in item.name
            item.add_marker(pytest.mark.xfail(strict=True, run=not may_hang))


def _is_for_windlass(item):
    values = item.callspec.params.values() if hasattr(item, "callspec") else ()
    return any(isinstance(value, Backend) or str(value) == NAME for value in values)

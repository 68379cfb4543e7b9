"""Runs the tests that CPython has for all of its executors, with warm workers.

`CPYTHON` names a directory with Debian's unpacked packages of the standard library and its tests.
"""

import concurrent.futures
import importlib
import os
import sys
import unittest
from pathlib import Path

import pytest

import windlass

#: `docs/reference/python.md` explains each.
DIFFERENCES = {
    "test_cancel_futures",
    "test_error_at_task_pickle",
    "test_exit_during_result_pickle_on_worker",
    "test_shutdown_deadlock_pickle",
}
GENERIC = (
    "InitializerMixin",
    "FailingInitializerMixin",
    "ExecutorShutdownTest",
    "WaitTests",
    "AsCompletedTests",
    "ExecutorTest",
    "ExecutorDeadlockTest",
)

# Only the package `test` is taken from there, since the rest belongs to another build of Python.
PACKAGES = Path(os.environ["CPYTHON"], "only-tests")
if not (PACKAGES / "test").exists():
    PACKAGES.mkdir(exist_ok=True)
    (PACKAGES / "test").symlink_to("../usr/lib/python3.11/test")
sys.path.insert(0, str(PACKAGES))
suite = importlib.import_module("test.test_concurrent_futures")


class Adapted(windlass.Executor):
    def __init__(self, max_workers, mp_context=None, **options):
        super().__init__(max_workers, cpus=0.1, env={"PYTHONPATH": str(PACKAGES)}, **options)

    @property
    def _broken(self):
        return self._runner._broken


def adapt_script():
    """For the tests that start a program, and read what its calls print. That is in the workers' logs."""
    futures = []

    class Recording(Adapted):
        def submit(self, *args):
            futures.append(super().submit(*args))
            return futures[-1]

    def print_logs():
        for future in futures:
            assert future.done()
            sys.stdout.buffer.writelines(one.data for one in future.run.output() if one.stream == "stdout")

    concurrent.futures.Adapted = Recording
    return print_logs


class Base(suite.ExecutorMixin, unittest.TestCase):
    executor_type = Adapted

    def get_context(self):
        return None

    def setUp(self):
        super().setUp()
        # These tests race calls against sleeps, and expect that a worker starts at once.
        if isinstance(self, suite.WaitTests) or self._testMethodName == "test_map_timeout":
            started = set()
            while len(started) < self.worker_count:
                started.update(
                    self.executor.map(
                        lambda _: suite.time.sleep(0.1) or os.getpid(), range(self.worker_count)
                    )
                )


@pytest.fixture(autouse=True)
def adapt(request, monkeypatch):
    if request.node.name in DIFFERENCES:
        request.applymarker(pytest.mark.xfail(strict=True))

    def run_script(flag, script):
        # Handlers run in reverse order, so that of the logs has to precede the import of the package.
        imports = "from concurrent.futures import"
        before = (
            f"import atexit; atexit.register(lambda: logs()); logs = __import__({__name__!r}).adapt_script()"
        )
        return run(
            flag, script.replace(imports, f"{before}; {imports}"), PYTHONPATH=os.pathsep.join(sys.path)
        )

    run = suite.assert_python_ok
    monkeypatch.setattr(suite, "assert_python_ok", run_script)


for name in GENERIC:
    globals()[name] = type(name, (getattr(suite, name), Base), {})

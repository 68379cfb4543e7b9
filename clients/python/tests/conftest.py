"""The tests need a node, which `cargo xtask test` starts and names in WINDLASS_NODE."""

import os
import subprocess
import time

import pytest

from windlass import Client


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def client():
    with Client() as client:
        yield client


@pytest.fixture
def windlass():
    """Runs the command line, and returns its output."""
    return lambda *words: subprocess.check_output([os.environ["BINARY"], *words], text=True).strip()


@pytest.fixture
def until():
    def until(condition):
        deadline = time.monotonic() + 60
        while not condition():
            assert time.monotonic() < deadline
            time.sleep(0.02)

    return until

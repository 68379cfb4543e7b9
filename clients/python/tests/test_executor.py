"""Functions on a node."""

import asyncio
import concurrent.futures
import importlib
import os
import subprocess
import sys
import threading
import time
from pathlib import Path

import cloudpickle
import dask
import pytest

from windlass import (
    CannotStart,
    Client,
    Executor,
    NodeLost,
    OutOfMemory,
    ProcessDied,
    Refused,
    TimedOut,
    WindlassError,
)

cloudpickle.register_pickle_by_value(sys.modules[__name__])


@pytest.fixture
def pool():
    with Executor() as pool:
        yield pool


def outcome(function, *args, **options):
    with Executor(**options) as pool:
        return pool.submit(function, *args).exception(60)


def test_futures_work_with_as_completed_asyncio_and_dask(pool):
    futures = [pool.submit(pow, base, exp=2) for base in range(4)]
    assert sorted(future.result() for future in concurrent.futures.as_completed(futures, 60)) == [0, 1, 4, 9]

    async def elsewhere():
        return await asyncio.get_running_loop().run_in_executor(
            pool, lambda: os.environ["WINDLASS_NODE_NAME"]
        )

    assert asyncio.run(elsewhere()) == "alpha"
    with Executor(env={"PYTHONPATH": os.pathsep.join(sys.path)}) as pool:
        assert dask.compute(dask.delayed(sum)([dask.delayed(abs)(-2), 3]), scheduler=pool) == (5,)


def test_a_map_is_one_array_and_raises_where_a_call_has(pool, client):
    assert list(pool.map(lambda a, b: a + b, range(10), range(100), chunksize=4)) == list(range(0, 20, 2))
    assert client.run("last").status()["elements"] == 3
    assert list(pool.map(abs, [])) == []
    values = pool.map(lambda x: 6 // x, [1, 2, 3, 0, 6], chunksize=2)
    assert [next(values) for _ in range(3)] == [6, 3, 2]
    with pytest.raises(ZeroDivisionError):
        next(values)


def test_each_element_of_a_map_gets_only_its_own_arguments(
    pool: Executor, monkeypatch: pytest.MonkeyPatch
) -> None:
    def with_staged_megabytes(data: bytes) -> tuple[int, int]:
        staged = sum(path.stat().st_size for path in Path().rglob("*") if path.is_file())
        return data[0], staged // 1_000_000

    monkeypatch.setattr("windlass.runs.UPLOAD_ELEMENTS_MAX", 2)
    arguments = [bytes([number]) * 1_000_000 for number in range(5)]
    assert list(pool.map(with_staged_megabytes, arguments)) == [(number, 1) for number in range(5)]


def test_a_map_that_takes_too_long_is_canceled(pool, client):
    with pytest.raises(concurrent.futures.TimeoutError):
        list(pool.map(time.sleep, [600] * 9, timeout=0.1))
    assert client.run("last").wait(60).state == "canceled"


def test_an_exception_comes_back_with_its_traceback():
    def train():
        raise ValueError("boom")

    error = outcome(train)
    assert (type(error), error.args) == (ValueError, ("boom",))
    assert "in train" in str(error.__cause__) and "on alpha" in str(error.__cause__)


def test_what_cannot_travel_is_named():
    def raises_a_lock():
        raise ValueError(threading.Lock())

    assert "returned a value that cannot be pickled" in str(outcome(threading.Lock))
    assert "raised an unpicklable error: ValueError" in str(outcome(raises_a_lock))
    error = outcome(lambda: (print("last words", file=sys.stderr), os._exit(9)))
    assert type(error) is ProcessDied and "exit code 9\nlast words" in str(error)


def test_timeouts_and_lack_of_memory_have_their_types():
    assert type(outcome(time.sleep, 600, timeout="1s")) is TimedOut
    assert type(outcome(lambda: len(b"x" * (1 << 29)), limits={"memory": "64MiB"})) is OutOfMemory


def test_a_lost_node_has_its_type(client, windlass, until):
    with Executor(on_lost="fail") as pool:
        future = pool.submit(time.sleep, 600)
        until(future.running)
        windlass("node", "drain", "alpha", "--deadline", "0s")
        windlass("node", "resume", "alpha")
        assert type(future.exception(60)) is NodeLost


def test_another_python_or_none_names_the_options():
    error = outcome(abs, 1, python="/nowhere/python")
    assert type(error) is CannotStart and "`python=` or `image=`" in str(error)
    Path("older").write_text(
        f"#!{sys.executable}\nimport runpy, sys\n"
        "sys.version_info = (3, 7, 0)\ndel sys.argv[0]\nrunpy.run_path(sys.argv[0], run_name='__main__')\n"
    )
    Path("older").chmod(0o755)
    assert "has Python 3.7, and this is 3." in str(outcome(abs, 1, python=Path("older").resolve()))


def test_a_module_is_missing_until_it_travels(monkeypatch):
    Path("src").mkdir()
    Path("src/lab.py").write_text("def answer():\n    return 42\n")
    monkeypatch.syspath_prepend("src")
    answer = importlib.import_module("lab").answer
    error = outcome(answer)
    assert type(error) is CannotStart and "No module named 'lab'; send it with `files=`" in str(error)
    for files in (["src"], ["src/lab.py"], [Path("src").resolve()]):
        with Executor(files=files) as pool:
            assert pool.submit(answer).result(60) == 42


def test_cancel_stops_a_call_that_runs_whoever_asks(pool, windlass, until):
    own, other = pool.submit(time.sleep, 600), pool.submit(time.sleep, 600)
    until(own.running)
    assert own.cancel() and own.run.wait(60).state == "canceled"
    windlass("cancel", other.id)
    assert concurrent.futures.wait([own, other], 60).done == {own, other} and other.cancelled()
    pool.shutdown()
    with pytest.raises(RuntimeError):
        pool.submit(abs, 1)


def test_a_future_is_picked_up_in_another_process_by_its_owner_alone(pool, windlass):
    script = "import windlass; print(windlass.Executor().submit(lambda: 6 * 7).id)"
    future_id = subprocess.check_output([sys.executable, "-c", script], text=True).strip()
    assert pool.attach(future_id).result(60) == 42
    token = windlass("token", "create", "eve", "--role=submitter", "--run-as=@node", "--details=all")
    stranger = Client(token=token)
    with pytest.raises(WindlassError, match="is not unpickled"):
        Executor(stranger).attach(future_id)


def test_a_worker_is_no_future_to_pick_up(pool):
    with Executor(1) as warm:
        future = warm.submit(abs, -1)
    with pytest.raises(WindlassError, match="is a warm worker"):
        pool.attach(future.id)


def test_a_future_ends_although_its_events_are_no_longer_kept(client, monkeypatch):
    events, is_over = client._transport.events, threading.Event()

    def too_late(request, stop):
        if request.path == "/events" and not is_over.is_set():
            is_over.wait()
            raise Refused(410, {"type": "urn:windlass:problem:too-old"})
        return events(request, stop)

    monkeypatch.setattr(client._transport, "events", too_late)
    with Executor(client) as pool:
        future = pool.submit(abs, -1)
        future.run.wait()
        is_over.set()
        assert future.result(60) == 1


def test_a_secret_in_an_exception_is_not_stored():
    def log_in():
        raise ValueError(f"bad {os.environ['PASSWORD']}")

    with Executor(secrets={"PASSWORD": "hunter2-xyz"}) as executor:
        future = executor.submit(log_in)
        error = future.exception(60)
    assert (type(error), str(error)) == (ValueError, "bad " + "*" * 11)
    stored = future.run.read(".windlass/outcome", "main[0]")
    assert b"bad ***" in stored and b"hunter2" not in stored


def test_the_words_of_joblib_and_dask_are_answered(client):
    with pytest.raises(TypeError, match="no n_jobs; write `max_workers`"):
        Executor(n_jobs=2)
    with pytest.raises(AttributeError, match=r"Executor\(\)\.map"):
        client.map(abs, [1])

"""Workers that stay warm."""

import concurrent.futures
import gc
import itertools
import math
import os
import pickle
import signal
import socket
import subprocess
import sys
import threading
import time
import types
from concurrent.futures.process import BrokenProcessPool
from pathlib import Path
from unittest import mock

import cloudpickle
import dask
import dask.bag
import joblib
import numpy
import pytest

from windlass import (
    CannotStart,
    Client,
    Executor,
    NodeLost,
    OutOfMemory,
    ProcessDied,
    TimedOut,
    WindlassError,
)
from windlass.remote import apart, wire
from windlass.remote.serve import UNCONFIRMED_SECONDS
from windlass.transport import Tunnel, _Arriving

cloudpickle.register_pickle_by_value(sys.modules[__name__])


def wait_for(path, calls=None):
    """Returns once the file is there. It adds a line to `calls` first."""
    if calls:
        with open(calls, "a") as file:
            file.write("called\n")
    while not path.exists():
        time.sleep(0.01)
    return os.getpid()


def load(model):
    os.environ["MODEL"] = model


def logs(run):
    return b"".join(piece.data for piece in run.output(follow=False)).decode()


def test_calls_share_up_to_so_many_workers_which_start_as_needed(client, tmp_path, until):
    with Executor(2, initializer=load, initargs=("loaded",), cpus=0.1) as pool:
        assert len({pool.submit(os.getpid).result(60) for _ in range(20)}) == 1
        futures = [pool.submit(wait_for, tmp_path / "go") for _ in range(5)]
        until(lambda: futures[0].running() and futures[1].running())
        assert not futures[2].running()
        Path("go").touch()
        assert len({future.result(60) for future in futures}) == 2
        assert list(pool.map(os.getenv, ["MODEL"] * 9, chunksize=2)) == ["loaded"] * 9
        before = client._transport.get("/cluster")["applied_index"]
        assert sum(pool.map(abs, range(500))) == 124_750
        assert client._transport.get("/cluster")["applied_index"] - before < 50
    runs = {future.run for future in futures}
    assert [run.status()["state"] for run in runs] == ["succeeded"] * 2
    assert len({run.status()["labels"]["python-executor"] for run in runs}) == 1
    with pytest.raises(RuntimeError):
        pool.submit(abs, 1)


SCALE, CACHE, OFFSET = 1, {}, 0


def test_calls_see_the_globals_of_the_initializer_and_the_present_value_of_others(monkeypatch):
    def initialize():
        global SCALE, MODEL
        SCALE, MODEL, CACHE["calls"] = 10, "loaded", 0

    def call(number):
        CACHE["calls"] += 1
        return number * SCALE + OFFSET, MODEL, CACHE["calls"]

    with Executor(1, initializer=initialize) as pool:
        assert pool.submit(call, 1).result(60) == (10, "loaded", 1)
        monkeypatch.setitem(globals(), "OFFSET", 5)
        assert pool.submit(call, 2).result(60) == (25, "loaded", 2)


def test_threads_follow_the_cpus_and_durations_may_have_names():
    for options, threads in [({}, "1"), ({"cpus": 2}, "2"), ({"env": {"OMP_NUM_THREADS": "7"}}, "7")]:
        with Executor(1, timeout="2 hours", idle_timeout="1min", labels=None, **options) as pool:
            assert pool.submit(os.getenv, "OMP_NUM_THREADS").result(60) == threads


def test_a_worker_is_replaced_before_the_time_of_its_quota_is_over(windlass, monkeypatch):
    def workers():
        with Executor(1) as pool:
            return len(set(pool.map(lambda _: os.getpid(), range(3))))

    monkeypatch.setattr("windlass.warm.worker.OLD_PART", 1e-12)
    assert workers() == 1
    try:
        windlass("quota", "set", "--default", "--max-time", "1h")
        assert workers() == 3
        windlass("quota", "set", "--default", "--max-time", "2s")
        with Executor(1) as pool:
            assert "`--max-time` of its quota" in str(pool.submit(time.sleep, 600).exception(60))
    finally:
        windlass("quota", "set", "--default", "--max-time", "unlimited")


def test_a_waiting_worker_that_is_canceled_is_replaced(client, windlass, until):
    holder = client.submit(["sleep", "600"], locks=["only-one"])
    until(lambda: holder.status()["state"] == "running")
    with Executor(1, locks=["only-one"], name="waits") as pool:
        future = pool.submit(abs, -1)
        until(lambda: client._transport.get("/runs", name="waits")["runs"])
        windlass("cancel", "waits")
        holder.cancel()
        assert future.result(60) == 1


def test_a_cancel_of_everything_does_not_wait_for_a_node_that_is_gone(monkeypatch, until):
    pool, back = Executor(1), threading.Event()
    future = pool.submit(time.sleep, 600)
    until(future.running)
    monkeypatch.setattr(future.run, "cancel", lambda **_: back.wait())
    monkeypatch.setattr("windlass.warm.pool.CANCEL_SECONDS", 0.1)
    pool.shutdown(cancel_futures=True)
    assert future.cancelled()
    back.set()
    monkeypatch.undo()
    future.run.cancel()


def test_output_is_in_the_logs_and_an_exception_leaves_the_worker_running(until):
    with Executor(1) as pool:
        first, failed = pool.submit(print, "epoch 1"), pool.submit(int, "x")
        assert type(failed.exception(60)) is ValueError and "on alpha" in str(failed.exception().__cause__)
        assert type(pool.submit(sys.exit, 3).exception(60)) is SystemExit
        assert pool.submit(os.getenv, wire.KEY).result(60) is None
        until(lambda: "epoch 1\n" in logs(first.run))
        assert first.run.status()["state"] == "running"


def test_an_idle_worker_gives_its_room_back_and_another_takes_the_next_call():
    with Executor(1, idle_timeout="100ms") as pool:
        first = pool.submit(os.getpid)
        assert first.result(60) and first.run.wait(60)
        assert pool.submit(os.getpid).result(60) != first.result()
    with Executor(1, max_tasks_per_child=2) as pool:
        assert len(set(pool.map(lambda _: os.getpid(), range(5)))) == 3
        assert len(set(pool.map(hash, ["alike in all workers"] * 2))) == 1


def test_a_worker_that_dies_fails_only_its_call():
    with Executor(1) as pool:
        assert pool.submit(int, "an earlier failure").exception(60)
        dies = pool.submit(lambda: (print("last words", file=sys.stderr), os._exit(9)))
        assert pool.submit(abs, -1).result(60) == 1
        assert type(dies.exception()) is ProcessDied and "exit code 9\nlast words" in str(dies.exception())
        idle = pool.submit(os.getpid)
        os.kill(idle.result(60), signal.SIGKILL)
        idle.run.wait(60)
        assert pool.submit(abs, -2).result(60) == 2


def test_lack_of_memory_has_its_type():
    with Executor(1, limits={"memory": "64MiB"}) as pool:
        assert type(pool.submit(lambda: len(b"x" * (1 << 29))).exception(60)) is OutOfMemory


def test_retries_repeat_a_call_once_its_worker_has_ended(tmp_path):
    def third_time():
        earlier = sorted(tmp_path.glob("try-*"))
        (tmp_path / f"try-{len(earlier)}").write_text(str(os.getpid()))
        if not earlier:
            time.sleep(600)
        assert not Path("/proc", earlier[0].read_text()).exists()
        return "done" if earlier[1:] else os._exit(1)

    with Executor(2, retries=2, timeout="3s") as pool:
        assert pool.submit(third_time).result(60) == "done"
        assert type(pool.submit(int, "x").exception(60)) is ValueError
    assert len(list(tmp_path.glob("try-*"))) == 3


def test_each_call_of_a_chunk_has_its_own_retries(tmp_path):
    def insert(row):
        with open(tmp_path / "calls", "a") as file:
            file.write(row)
        is_first = (tmp_path / "calls").read_text().count(row) == 1
        if row == "c":
            time.sleep(2 * UNCONFIRMED_SECONDS)
        if row == "d" and is_first:
            os._exit(1)
        if row == "f" or (row == "b" and is_first):
            raise OSError("try again")
        return row

    with Executor(1, retries=1) as pool:
        rows = pool.map(insert, "abcdefg", chunksize=7)
        assert [next(rows) for _ in range(5)] == list("abcde")
        with pytest.raises(OSError, match="try again"):
            next(rows)
        assert Path("calls").read_text() == "abbcddeff"

        Path("calls").unlink()
        with pool.joblib():
            assert joblib.Parallel(2, batch_size=2)(map(joblib.delayed(insert), "abxy")) == list("abxy")
        assert Path("calls").read_text() == "abbxy"


def test_each_call_of_a_chunk_has_its_own_timeout(monkeypatch):
    # For the client, each answer takes 40 minutes.
    answers = []
    clock = types.SimpleNamespace(monotonic=lambda: time.monotonic() + 2400 * len(answers), sleep=time.sleep)
    monkeypatch.setattr("windlass.warm.worker.time", clock)
    monkeypatch.setattr("windlass.warm.worker.Worker._read_notes", answers.append)
    with Executor(1, timeout="1h") as pool:
        assert list(pool.map(abs, range(5), chunksize=5)) == [*range(5)]
        assert sum(head["more"] for head in answers) == 4


def test_a_timeout_and_a_cancel_stop_one_call(windlass, until):
    with Executor(1, timeout="1s") as pool:
        assert type(pool.submit(lambda: 9**9**9).exception(60)) is TimedOut
    with Executor(1) as pool:
        own, other, waiting = (pool.submit(time.sleep, 600) for _ in range(3))
        last = pool.submit(abs, -1)
        until(own.running)
        assert waiting.cancel() and own.cancel() and own.run.wait(60).state == "canceled"
        until(other.running)
        windlass("cancel", str(other.run.id))
        assert last.result(60) == 1 and other.cancelled()


def test_a_drain_lets_the_call_finish_and_its_deadline_loses_it(windlass, tmp_path, until):
    with Executor(1, idle_timeout="1h") as pool:
        future = pool.submit(wait_for, tmp_path / "go")
        until(future.running)
        windlass("node", "drain", "alpha", "--detach")
        try:
            Path("go").touch()
            assert future.result(60) and future.run.wait(60)
        finally:
            windlass("node", "resume", "alpha")
        future = pool.submit(time.sleep, 600)
        until(future.running)
        windlass("node", "drain", "alpha", "--deadline", "0s")
        windlass("node", "resume", "alpha")
        assert type(future.exception(60)) is NodeLost


def test_a_requeued_worker_does_not_repeat_its_call(windlass, tmp_path, until):
    with Executor(1) as pool:
        future = pool.submit(wait_for, tmp_path / "never", tmp_path / "calls")
        until(Path("calls").exists)
        windlass("requeue", str(future.run.id))
        assert type(future.exception(60)) is NodeLost and "stopped: requeue" in str(future.exception())
    assert Path("calls").read_text() == "called\n"


def test_an_initializer_that_fails_breaks_the_executor_and_one_that_hangs_is_canceled(tmp_path, until):
    with Executor(2, initializer=int, initargs=("x",)) as pool:
        error = pool.submit(abs, 1).exception(60)
        assert isinstance(error, BrokenProcessPool) and type(error.__cause__) is ValueError
        with pytest.raises(BrokenProcessPool):
            pool.submit(abs, 1)
    pool = Executor(1, initializer=wait_for, initargs=(tmp_path / "never", tmp_path / "calls"))
    future = pool.submit(abs, 1)
    until(Path("calls").exists)
    pool.shutdown(cancel_futures=True)
    assert future.cancelled()


def test_calls_fail_if_no_worker_can_start():
    with Executor(3, python="/nowhere/python") as pool, pytest.warns(UserWarning, match="one worker less"):
        futures = [pool.submit(abs, 1) for _ in range(5)]
        assert {type(future.exception(60)) for future in futures} == {CannotStart}


def test_a_worker_that_gets_no_room_delays_neither_calls_nor_the_end(client, tmp_path, until):
    with Executor(2, locks=["only-one"]) as pool:
        futures = [pool.submit(wait_for, tmp_path / "go") for _ in range(3)]
        until(futures[0].running)
        Path("go").touch()
    assert len({future.result() for future in futures}) == 1
    assert not client._transport.get("/runs", state="queued")["runs"]


def test_a_small_call_takes_one_write_and_one_read(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("windlass.warm.worker.FRESH_SECONDS", math.inf)
    with Executor(1) as pool:
        pool.submit(abs, 1).result(60)
        with (
            mock.patch.object(Tunnel, "write", autospec=True, side_effect=Tunnel.write) as write,
            mock.patch.object(_Arriving, "readinto", autospec=True, side_effect=_Arriving.readinto) as read,
        ):
            assert sum(pool.map(abs, range(100), timeout=60)) == 4950
    assert (write.call_count, read.call_count) == (100, 100)


def test_what_is_large_travels_once_for_each_worker_unless_it_changes(monkeypatch):
    sent, write = [], Tunnel.write
    monkeypatch.setattr(Tunnel, "write", lambda self, data: (sent.append(len(data)), write(self, data)))
    array, words = numpy.zeros(1_000_000), [str(number) for number in range(200_000)]

    def look(label, deep, words):
        deep["array"][0] += 1
        return deep["array"].sum(), len(words)

    with Executor(1) as pool:
        futures = [pool.submit(look, "x" * length, {"array": array}, words=words) for length in range(20)]
        assert {future.result(60) for future in futures} == {(1, 200_000)}
        assert sum(sent) < 1.2 * len(pickle.dumps((array, words)))
        array[12_345] = 5
        assert pool.submit(look, "", {"array": array}, words).result(60) == (6, 200_000)
        assert pool.submit(lambda one, other: one is other, words, words).result(60)
        assert (pool.submit(numpy.transpose, array.reshape(1000, -1).T).result(60).ravel() == array).all()


@pytest.mark.parametrize("retries", [0, 1])
def test_large_values_come_back_as_they_were(retries: int) -> None:
    data, array = os.urandom(apart.BYTES_MIN), numpy.random.rand(1024, 1024).T
    frozen = array + 1
    frozen.flags.writeable = False
    with Executor(1, retries=retries) as pool:
        for chunksize in (1, 3):
            values = [data, {"array": array, "frozen": frozen, "data": data}, bytearray(data)]
            first, deep, last = pool.map(lambda value: value, values, chunksize=chunksize, timeout=60)
            assert (type(first), type(last)) == (bytes, bytearray) and first == last == deep["data"] == data
            assert (deep["array"] == array).all() and (deep["frozen"] == frozen).all()
            assert deep["array"].flags.writeable and not deep["frozen"].flags.writeable


@pytest.mark.parametrize(("chunksize", "retries"), [(1, 0), (10, 1)])
@pytest.mark.parametrize("method", ["read", "write"])
def test_each_call_is_made_once_wherever_the_connection_breaks(
    monkeypatch, tmp_path, method, chunksize, retries
):
    real, times = getattr(Tunnel, method), iter(range(1_000_000))

    def unreliable(self, argument):
        if next(times) % (11 if method == "read" else 5) == 4:
            raise ConnectionResetError
        return real(self, argument)

    def note(number, _):
        with open(tmp_path / "calls", "a") as file:
            return file.write(f"{number}\n") and number

    monkeypatch.setattr(Tunnel, method, unreliable)
    large = [bytes([n // max(3, chunksize)]) * 99_999 for n in range(30)]
    with Executor(1, retries=retries) as pool:
        assert list(pool.map(note, range(30), large, chunksize=chunksize)) == [*range(30)]
    assert Path("calls").read_text().split() == [str(number) for number in range(30)]


@pytest.mark.parametrize(("kind", "method"), [(Tunnel, "write"), (_Arriving, "readinto")])
def test_a_large_array_arrives_whole_if_the_connection_breaks_within_it(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, kind: type, method: str
) -> None:
    real, times = getattr(kind, method), itertools.count()

    def breaks_once(self: object, data: memoryview) -> object:
        if len(data) >= wire.WRITE_BYTES and next(times) == 2:
            raise ConnectionResetError
        return real(self, data)

    def double(array: numpy.ndarray) -> numpy.ndarray:
        (tmp_path / "called").touch(exist_ok=False)
        array *= 2
        return array

    monkeypatch.setattr(kind, method, breaks_once)
    array = numpy.random.rand(apart.BYTES_MIN // 8)
    with Executor(1) as pool:
        assert (pool.submit(double, array).result(60) == 2 * array).all()
    assert next(times) > 3


def test_workers_end_when_their_client_is_killed_and_a_program_waits_for_its_calls(client, tmp_path):
    begin = "import os, time, windlass; pool = windlass.Executor(windlass.Client(patience=5), max_workers=1)"
    killed = "first = pool.submit(abs, 1); first.result(); print(first.run.id, flush=True)"
    killed += "; pool.submit(time.sleep, 600); os.kill(os.getpid(), 9)"
    run = client.run(int(subprocess.run([sys.executable, "-c", f"{begin}; {killed}"], stdout=-1).stdout))
    subprocess.run([sys.executable, "-c", f"{begin}; pool.submit(os.mkdir, '{tmp_path}/made')"], check=True)
    assert Path("made").exists()
    assert run.wait(60).state == "failed" and "the executor has been gone for 10 s" in logs(run)


class Trap:
    """Whoever unpickles it makes a directory."""

    def __init__(self, path):
        self.path = path

    def __reduce__(self):
        return os.mkdir, (str(self.path),)


def message(head):
    text = pickle.dumps(head)
    return wire.LENGTHS.pack(len(text), 0) + text


def test_a_worker_unpickles_nothing_from_another_user(tmp_path):
    with Executor(1) as pool:
        port = int(pool.submit(os.getenv, "WINDLASS_PORT").result(60))
        if (child := os.fork()) == 0:
            try:
                os.setuid(65534 if os.geteuid() == 0 else os.geteuid())
                with socket.create_connection(("127.0.0.1", port)) as stranger:
                    stranger.sendall(bytes(64) + message(Trap(tmp_path / "trap")))
                    os._exit(len(stranger.makefile("rb").read()))
            finally:
                os._exit(1)
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == wire.NONCE_BYTES
        assert pool.submit(abs, -1).result(60) == 1
    assert not Path("trap").exists()


def test_a_client_unpickles_nothing_from_a_program_that_has_taken_the_port(tmp_path):
    Path("impostor").write_text(
        f"#!{sys.executable}\nimport os, socket\n"
        "server = socket.create_server(('127.0.0.1', int(os.environ['WINDLASS_PORT'])))\n"
        "client, _ = server.accept()\n"
        f"client.sendall({bytes(64) + message(Trap(tmp_path / 'trap'))!r})\nserver.accept()\n"
    )
    Path("impostor").chmod(0o755)
    with Executor(1, python=tmp_path / "impostor") as pool:
        assert "another program listens" in str(pool.submit(abs, 1).exception(60))
    assert not Path("trap").exists()


def test_a_submitter_needs_no_other_right_and_keeps_her_secrets(windlass):
    ann = Client(token=windlass("token", "create", "ann", "--role", "submitter", "--run-as=@node"))
    ann._transport.post("/secrets/db", {"value": "hunter2"})
    for secrets in (["PASSWORD=db"], {"PASSWORD": "hunter2"}):
        with Executor(ann, max_workers=1, secrets=secrets) as pool:
            assert pool.submit(os.getenv, "PASSWORD").result(60) == "hunter2"


def test_options_that_mean_nothing_for_a_worker_are_refused():
    for options in ({"on_lost": "wait"}, {"retries": {"attempts": 1}}, {"idle_timeout": 5}):
        with pytest.raises(TypeError, match=next(iter(options))):
            Executor(1, **options)
    with pytest.raises(ValueError, match="max_workers"):
        Executor(0)
    with pytest.raises(TypeError, match="initializer needs `max_workers`"):
        Executor(initializer=print)


def test_a_failure_in_joblib_cancels_no_other_work(tmp_path):
    def wait():
        while not (tmp_path / "go").exists():
            time.sleep(0.01)

    with Executor(3, cpus=0.1) as pool, pool.joblib():
        other = joblib.Parallel(n_jobs=2, return_as="generator")([joblib.delayed(wait)()])
        with pytest.raises(ZeroDivisionError):
            joblib.Parallel(n_jobs=2)([joblib.delayed(divmod)(1, 0)])
        (tmp_path / "go").touch()
        assert list(other) == [None]


def test_scikit_learn_and_dask_run_on_workers():
    from sklearn.datasets import load_iris
    from sklearn.model_selection import cross_val_score
    from sklearn.tree import DecisionTreeClassifier

    def on_a_worker(model, x, y):
        return model.score(x, y) if "WINDLASS_PORT" in os.environ else 0

    x, y = load_iris(return_X_y=True)
    with Executor(2, env={"PYTHONPATH": os.pathsep.join(sys.path)}, cpus=0.1) as pool:
        with pool.joblib():
            assert min(cross_val_score(DecisionTreeClassifier(), x, y, scoring=on_a_worker, n_jobs=-1)) > 0.8
        assert dask.compute(dask.delayed(sum)([dask.delayed(abs)(-2), 3]), scheduler=pool) == (5,)
        assert concurrent.futures.wait([pool.submit(abs, 1)], 60).done


def test_dask_shuffles_with_tasks_or_is_refused():
    def groups():
        return dask.bag.range(8, npartitions=2).groupby(lambda row: row % 2)

    gc.collect()  # Executors that were never shut down.
    built_before = groups()
    with Executor(1) as pool:
        assert not any("partd" in str(key) for key in groups().dask)
        assert sum(len(rows) for _, rows in groups().compute(scheduler=pool)) == 8
        with pytest.raises(WindlassError, match="dataframe.shuffle.method"):
            built_before.compute(scheduler=pool)
    assert dask.config.get("dataframe.shuffle.method", None) is None

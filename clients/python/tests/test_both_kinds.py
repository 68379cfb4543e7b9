"""What people expect of an executor, with and without warm workers."""

import functools
import os
import pickle
import signal
import sys
import threading
import time
import warnings
from concurrent.futures.process import BrokenProcessPool
from pathlib import Path

import cloudpickle
import joblib
import numpy
import pytest

import windlass
from windlass import Refused, TaskError

cloudpickle.register_pickle_by_value(sys.modules[__name__])


@pytest.fixture(params=[None, 2], ids=["runs", "warm"])
def executor(request):
    return functools.partial(windlass.Executor, max_workers=request.param)


def save(name):
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text("weights")


def test_an_edited_module_is_sent_again(executor):
    Path("src").mkdir()
    Path("src/lab.py").write_text("VALUE = 'old'")
    with executor(files=["src"]) as pool:
        assert pool.submit(lambda: __import__("lab").VALUE).result(60) == "old"
        Path("src/lab.py").write_text("from added import VALUE")
        Path("src/added.py").write_text("VALUE = 'new'")
        os.chdir("/")
        assert list(pool.map(lambda _: __import__("lab").VALUE, range(4), timeout=60)) == ["new"] * 4


def test_a_file_that_a_function_writes_is_kept(executor):
    with pytest.warns(UserWarning, match="`out/model.txt` .* `windlass artifact get"), executor() as pool:
        future = pool.submit(save, "out/model.txt")
    assert future.run.read("out/model.txt") == b"weights"


def test_only_the_artifacts_that_are_listed_are_kept(executor):
    with warnings.catch_warnings(record=True) as said:
        warnings.simplefilter("always", UserWarning)
        with executor(artifacts=[]) as pool:
            future = pool.submit(save, "scratch")
        assert "scratch" not in str(future.run.artifacts())
        with executor(artifacts=["out"]) as pool:
            future = pool.submit(save, "out/model.txt")
    assert future.result() is None and future.run.read("out/model.txt") == b"weights"
    assert not [str(one.message) for one in said if one.category is UserWarning]
    with (
        pytest.warns(UserWarning, match="`log.txt`, which is deleted"),
        executor(optional_artifacts=["out"]) as pool,
    ):
        pool.submit(save, "log.txt").result(60)


def test_ctrl_c_at_the_end_of_with_cancels(executor, until):
    def interrupt():
        until(future.running)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)

    signal.signal(signal.SIGINT, signal.default_int_handler)
    with pytest.raises(KeyboardInterrupt), executor() as pool:
        future = pool.submit(time.sleep, 600)
        threading.Thread(target=interrupt).start()
    assert future.cancelled() and future.run.wait(60).state == "canceled"


def test_a_thread_that_is_left_behind_delays_nothing(executor):
    with executor() as pool:
        future = pool.submit(lambda: threading.Thread(target=time.sleep, args=(600,), name="slow").start())
        future.result(60)
    assert future.run.wait(60)
    assert b"not waiting for the threads slow" in b"".join(piece.data for piece in future.run.output())


def test_wrong_options_are_refused_at_once_by_name(executor):
    with pytest.raises(Refused, match="memroy"):
        executor(memroy="1GiB")
    with pytest.raises(Refused, match="cpus"):
        executor(cpus="many")
    for name in ("array", "mp_context", "initargs"):
        with pytest.raises(TypeError, match=name):
            executor(**{name: "1"})


def test_joblib_runs_its_work_here_and_raises_its_errors(executor):
    def where(_):
        return os.environ["WINDLASS_NODE_NAME"]

    with executor() as pool, pool.joblib():
        assert joblib.Parallel(n_jobs=-1)(map(joblib.delayed(where), range(3))) == ["alpha"] * 3
        initialized = joblib.Parallel(2, initializer=sys.setrecursionlimit, initargs=[1234])
        assert initialized([joblib.delayed(sys.getrecursionlimit)()]) == [1234]
        with pytest.raises(ZeroDivisionError):
            joblib.Parallel(n_jobs=2)([joblib.delayed(divmod)(1, 0), joblib.delayed(time.sleep)(600)])


class ExitsWhenUnpickled:
    def __reduce__(self):
        return sys.exit, (1,)


def test_errors_name_the_node_and_other_versions_and_have_the_types_of_a_process_pool(executor):
    Path("joblib.py").write_text("")
    Path("joblib-0.1.dist-info").mkdir()
    Path("joblib-0.1.dist-info/METADATA").touch()
    differs = f"versions differ: joblib is 0.1 on the node and {joblib.__version__} here"
    with executor(files=["joblib.py", "joblib-0.1.dist-info"]) as pool:
        raised = pool.submit(lambda: __import__("joblib").Parallel).exception(60)
        unread = pool.submit(lambda: __import__("joblib") and ExitsWhenUnpickled()).exception(60)
        unsent = pool.submit(threading.Lock).exception(60)
        died = pool.submit(os._exit, 1).exception(60)
    assert f"on alpha\n{differs}\n" in str(raised.__cause__) and differs in str(unread)
    for error, kind in [
        (unread, BrokenProcessPool),
        (unsent, pickle.PicklingError),
        (died, BrokenProcessPool),
    ]:
        assert isinstance(error, kind) and isinstance(error, TaskError) and "on alpha" in str(error)


def test_remote_warnings_pass_the_filters_here_and_are_never_raised(executor):
    def fit():
        warnings.warn("not converged", type("OnlyThere", (FutureWarning,), {}), stacklevel=1)
        warnings.warn("boring", FutureWarning, stacklevel=1)
        return 1

    with warnings.catch_warnings(record=True) as said, executor() as pool:
        warnings.simplefilter("error", FutureWarning)
        warnings.filterwarnings("ignore", "boring", module=__name__)
        assert pool.submit(fit).result(60) == 1
    assert [str(one.message) for one in said if one.category is FutureWarning] == [
        "not converged (on the node alpha)"
    ]


def test_a_callback_may_shut_its_executor_down_and_exit(executor, tmp_path):
    def wait(name):
        while not (tmp_path / name).exists():
            time.sleep(0.01)

    def callback(_):
        pool.shutdown()
        Path("second").touch()
        sys.exit()

    pool = executor(cpus=0.1)
    first, second = pool.submit(wait, "first"), pool.submit(wait, "second")
    first.add_done_callback(callback)
    Path("first").touch()
    second.result(60)
    pool.shutdown()


def test_what_joblib_writes_to_a_memmap_arrives(executor):
    def fill(at, deep):
        out[0, at] = at + 1
        deep["column"][1:] = numpy.nan, at
        private[0] = 9

    out = numpy.memmap("out", dtype=">f8", shape=(3, 4), mode="w+")
    private = numpy.memmap("out", dtype=float, mode="c")
    calls = [joblib.delayed(fill)(at, {"column": numpy.asarray(out)[:, at]}) for at in range(4)]
    with executor() as pool, pool.joblib():
        joblib.Parallel(n_jobs=2, batch_size=2)(calls)
    numpy.testing.assert_equal(numpy.fromfile("out", ">f8"), [1, 2, 3, 4, *[numpy.nan] * 4, 0, 1, 2, 3])
    assert private[0] != 9


def test_the_files_of_a_warm_worker_that_dies_are_named():
    with pytest.warns(UserWarning, match="`out/model.txt`"), windlass.Executor(max_workers=1) as pool:
        pool.submit(save, "out/model.txt").result(60)
        assert pool.submit(os._exit, 1).exception(60)

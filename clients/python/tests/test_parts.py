"""Decisions that need no node."""

import contextlib
import io
import math
import os
import pickle
import sys
import tracemalloc
import types
from pathlib import Path, PurePosixPath, PureWindowsPath
from unittest import mock

import dask.array
import dask.local
import numpy
import pytest

from windlass import WindlassError, copies, joblib_calls, jobs, paths, upload
from windlass.bundle import Upload
from windlass.excluded.select import Selector
from windlass.joblib_backend import _Backend
from windlass.memmaps import Memmaps
from windlass.remote import serve, wire
from windlass.remote.state import Globals
from windlass.runner import Chunk
from windlass.warm.faults import Faults
from windlass.warm.pieces import Piece, Pieces
from windlass.warm.worker import Worker


@pytest.mark.parametrize(
    ("is_busy", "knocks", "survives"), [(True, True, True), (True, False, False), (False, True, False)]
)
def test_a_worker_that_rarely_gets_the_gil_lives_while_its_client_tries_to_connect(
    monkeypatch, is_busy, knocks, survives
):
    turns = []

    def sleep(_):
        """Each turn comes 100 s late, and no greeting ever completes."""
        turns.append(100)
        if knocks and len(turns) % 5 == 0 and len(turns) < 100:
            with contextlib.suppress(StopIteration):
                server._accept(mock.Mock(accept=mock.Mock(side_effect=[(mock.Mock(), None)])))

    for module in ("os", "socket", "threading"):
        monkeypatch.setattr(serve, module, mock.MagicMock())
    monkeypatch.setattr(serve, "time", types.SimpleNamespace(monotonic=lambda: sum(turns), sleep=sleep))
    server = serve._Server(b"key", 0, alone_seconds=60)
    server._busy_until = math.inf if is_busy else 0
    server.end_when_alone()
    assert (len(turns) > 100) == survives


def test_a_node_is_avoided_for_long_only_if_the_function_succeeds_elsewhere():
    faults = Faults()
    assert faults.note_failed_import("b", "no lab", "step", ["a", "b"], now=0)
    assert not faults.note_success("a", "other", now=1) and not faults.note_success("b", "step", now=1)
    assert faults.has("b", now=1) and not faults.has("b", now=31)
    faults.note_running("a", "step", now=2)
    assert faults.has("b", now=31)
    assert "avoids the node b" in faults.note_success("a", "step", now=2)[0]
    assert faults.confirmed(now=600) == {"b"} and not faults.has("b", now=603)


@pytest.mark.parametrize("modules", [[], ["excel"]])
def test_a_success_without_the_missing_module_ends_the_suspicion(modules):
    faults = Faults()
    faults.note_failed_import("b", "no excel", "read", "ab", now=0, module="excel")
    faults.note_success("a", "read", now=1, modules=modules)
    assert faults.has("b", now=1) == bool(modules)


def test_an_import_that_fails_everywhere_is_the_fault_of_no_node():
    faults = Faults()
    assert faults.note_failed_import("c", "no lab", "step", "abc", now=0)
    assert [faults.note_failed_import(node, "typo", "f", "abc", now=0) for node in "aba"] == [
        True,
        False,
        False,
    ]
    assert [node for node in "abc" if faults.has(node, now=0)] == ["c"]


def test_a_worker_leaves_a_degraded_node_unless_it_was_placed_there_nevertheless():
    def worker():
        worker = Worker(setup, Upload(1, {}), set(), degraded)
        worker.node = "b"
        return worker

    def stays(worker, state):
        setup.client._transport.get.return_value = {"state": state, "reason": "stuck", "drain": None}
        return worker._node_takes_work()

    setup = mock.MagicMock(options={"labels": {}})
    setup.client._transport.patience = 30
    degraded = {}
    first, second = worker(), worker()
    assert stays(first, "ready") and not stays(first, "degraded") and not stays(second, "degraded")
    third = worker()
    assert stays(third, "degraded") and stays(third, "ready") and not stays(third, "degraded")


@pytest.mark.parametrize(
    ("platform", "here", "is_shared"),
    [
        ("win32", r"C:\lab", False),
        ("darwin", "/Users/ann", False),
        ("darwin", "/nfs/lab", True),
        ("linux", "/Users/ann", True),
    ],
)
def test_paths_that_only_a_laptop_has_are_no_defaults(monkeypatch, platform, here, is_shared):
    def task(**options):
        return jobs.prepare(None, jobs.of_command([PureWindowsPath(r"bin\train"), r"a\b"], options))["tasks"][
            0
        ]

    monkeypatch.setattr(paths, "sys", types.SimpleNamespace(platform=platform, executable=f"{here}/python"))
    monkeypatch.setattr(paths, "os", types.SimpleNamespace(**{**vars(os), "getcwd": lambda: here}))
    assert task() == {"command": ["bin/train", r"a\b"], "cwd": here if is_shared else None}
    assert task(cwd="/srv")["cwd"] == "/srv"
    assert paths.interpreter() == (f"{here}/python" if is_shared else f"python3.{sys.version_info.minor}")


def test_files_arguments_and_results_travel_between_windows_and_linux(monkeypatch):
    Path("lab").mkdir()
    Path("lab/train.py").touch()
    assert list(upload.gather(Path(), PureWindowsPath(r"my\src"), Selector())) == ["my/src/lab/train.py"]

    monkeypatch.setattr("pathlib.WindowsPath", PureWindowsPath)
    file = io.BytesIO()
    paths.Pickler(file).dump(PureWindowsPath(r"data\in.csv"))
    assert pickle.loads(file.getvalue()) == Path("data/in.csv")

    monkeypatch.setattr(paths, "sys", types.SimpleNamespace(platform="win32"))
    assert type(paths.unpickle(pickle.dumps(Path("/srv")))) is PurePosixPath


def test_two_changes_of_one_element_of_a_memmap_are_an_error():
    total = numpy.memmap("total", dtype=complex, shape=1, mode="w+")
    memmaps, file = Memmaps(), io.BytesIO()
    memmaps.pickler(file, 5).dump((lambda: numpy.add(total, 1, out=total), memmaps.tracked))
    _, writes = joblib_calls.call(*pickle.loads(file.getvalue()))
    memmaps.apply(writes)
    assert total[0] == 1
    with pytest.raises(WindlassError, match="give each call its own elements"):
        memmaps.apply(writes)


def test_calls_may_write_different_fields_of_one_record():
    rows = numpy.memmap("rows", dtype=[("a", ">i4"), ("b", "S3")], shape=1, mode="w+")
    memmaps, file = Memmaps(), io.BytesIO()
    memmaps.pickler(file, 5).dump((rows, memmaps.tracked))
    for field, value in [("a", 7), ("b", b"xyz")]:
        copy, tracked = pickle.loads(file.getvalue())
        copy[field] = value
        memmaps.apply(joblib_calls.call(list, tracked)[1])
    assert rows.tolist() == [(7, b"xyz")]


def travel(value):
    file = io.BytesIO()
    copies.Pickler(file, 5).dump(value)
    return pickle.loads(file.getvalue())


def test_memmaps_whose_writes_cannot_come_back_are_read_only():
    def write(out):
        assert out[0] == 7
        out[0] = 8

    out = numpy.memmap("out", dtype=float, shape=4, mode="w+")
    out[0] = 7
    with pytest.raises(ValueError, match="read-only"):
        write(travel(out[::2]))

    backend, parallel = _Backend(None, 2, False), mock.Mock()
    backend.configure(2, parallel, initializer=write, initargs=[out])
    with pytest.raises(ValueError, match="read-only"):
        joblib_calls.call(list, [], backend._initializers[parallel])


def test_dask_stores_only_into_a_target_that_is_no_copy():
    class Elsewhere(dask.local.SynchronousExecutor):
        def submit(self, function, *args):
            return super().submit(function, *travel(args))

    class InMemory:
        def __init__(self):
            self.values = numpy.zeros(4)

        def __setitem__(self, index, chunk):
            self.values[index] = chunk

    class InFiles:
        def __setitem__(self, index, chunk):
            numpy.save(f"{index[0].start}.npy", chunk)

    ones = dask.array.ones(4, chunks=2)
    memmap = numpy.memmap("out", dtype=float, shape=4, mode="w+")
    only_at_caller = InFiles()
    only_at_caller.store = types.SimpleNamespace(root=Path("missing.zarr"))
    for target in (numpy.zeros(4), memmap, InMemory(), only_at_caller, dask.delayed(numpy.zeros)(4)):
        with pytest.raises(ValueError, match="into a copy of the target"):
            ones.store(target, lock=False, scheduler=Elsewhere())
    ones.store(InFiles(), lock=False, scheduler=Elsewhere())
    assert numpy.load("2.npy").tolist() == [1, 1]


def pickled(chunk: Chunk) -> list[bytes]:
    parts = Pieces().pickle(max, chunk, copies.Pickler)
    return [part.data if isinstance(part, Piece) else part for part in parts]


def test_a_long_chunk_takes_no_more_pickles_than_a_short_one() -> None:
    def pickles(calls: int) -> int:
        chunk: Chunk = [(number, [number]) for number in range(calls)], {"key": "x"}
        with mock.patch.object(copies.Pickler, "dump", autospec=True) as dump:
            dump.side_effect = pickle.Pickler.dump
            parts = pickled(chunk)
        _, loaded = serve._load(wire.CALL, 0, parts, Globals())
        assert loaded == chunk
        return dump.call_count

    assert pickles(20_000) == pickles(2)


def test_a_worker_copies_a_large_argument_once() -> None:
    data = os.urandom(10_000_000)
    parts = pickled(([(data,)], {}))
    tracemalloc.start()
    try:
        _, ([args], _) = serve._load(wire.CALL, 0, parts, Globals())
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert args == (data,)
    assert peak < 1.5 * len(data)

"""Decisions that need no node."""

import contextlib
import errno
import gc
import http.client
import io
import itertools
import math
import os
import pickle
import socket
import subprocess
import sys
import threading
import tracemalloc
import types
import weakref
from collections.abc import Callable, Iterator
from pathlib import Path, PurePosixPath, PureWindowsPath
from typing import Any, TypeVar
from unittest import mock

import dask.array
import dask.local
import numpy
import pytest
from joblib._memmapping_reducer import has_shareable_memory

from windlass import WindlassError, copies, joblib_calls, jobs, paths, upload
from windlass.bundle import Upload
from windlass.excluded.select import Selector
from windlass.joblib_backend import _Backend
from windlass.memmaps import Memmaps
from windlass.remote import apart, calling, serve, wire
from windlass.remote.buffers import Buffer
from windlass.remote.state import Globals
from windlass.runner import Chunk
from windlass.transport import BROKEN, Tunnel
from windlass.warm.faults import Faults
from windlass.warm.pieces import Piece, Pieces
from windlass.warm.worker import Worker

T = TypeVar("T")

LARGE_BYTES = 8_000_000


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


def received(piece: Piece) -> bytes | Buffer:
    return Buffer(io.BytesIO(piece.data), len(piece.data)) if piece.is_mutable else piece.data


def pickled(chunk: Chunk) -> tuple[list[bytes], list[bytes | Buffer]]:
    """The parts and the buffers of a request, as a worker holds them."""
    call = Pieces().pickle(max, chunk, copies.Pickler)
    parts = [part.data if isinstance(part, Piece) else part for part in call.parts]
    return parts, [received(piece) for piece in call.buffers]


def test_a_long_chunk_takes_no_more_pickles_than_a_short_one() -> None:
    def pickles(calls: int) -> int:
        chunk: Chunk = [(number, [number]) for number in range(calls)], {"key": "x"}
        with mock.patch.object(copies.Pickler, "dump", autospec=True) as dump:
            dump.side_effect = pickle.Pickler.dump
            request = pickled(chunk)
        _, loaded = serve._load(wire.CALL, 0, *request, Globals())
        assert loaded == chunk
        return dump.call_count

    assert pickles(20_000) == pickles(2)


def allocated(work: Callable[[], T]) -> tuple[T, int]:
    """Its result, and the most bytes that it has needed at once."""
    tracemalloc.start()
    try:
        return work(), tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


def first_argument(parts: list[bytes], buffers: list[bytes | Buffer]) -> Any:
    _, (arguments, _) = serve._load(wire.CALL, 0, parts, buffers, Globals())
    return arguments[0][0]


@pytest.mark.parametrize(
    ("make", "copies_made"),
    [
        (lambda data: data, 0),
        (lambda data: {"deep": numpy.frombuffer(bytearray(data))}, 0),
        (lambda data: [data], 1),
    ],
    ids=["bytes", "array", "list"],
)
def test_a_worker_copies_a_large_argument_once_at_most(
    make: Callable[[bytes], object], copies_made: int
) -> None:
    argument = make(os.urandom(LARGE_BYTES))
    request = pickled(([(argument,)], {}))
    loaded, peak = allocated(lambda: first_argument(*request))
    assert pickle.dumps(loaded) == pickle.dumps(argument)
    assert round(peak / LARGE_BYTES) == copies_made


@pytest.mark.parametrize("lack", [None, "descriptors", "function", "size"])
def test_each_call_has_its_own_copy_of_a_large_array(
    monkeypatch: pytest.MonkeyPatch, lack: str | None
) -> None:
    monkeypatch.setattr("windlass.remote.buffers._OPEN", weakref.WeakSet())
    if lack == "descriptors":
        monkeypatch.setattr("windlass.remote.buffers.OPEN_MAX", 2)
    if lack == "function":
        monkeypatch.delattr(os, "memfd_create")
    if lack == "size":
        monkeypatch.setattr(os, "posix_fallocate", mock.Mock(side_effect=OSError(errno.EFBIG, "too large")))
    gc.collect()
    before = len(os.listdir("/proc/self/fd"))

    array = numpy.arange(LARGE_BYTES // 8).reshape(1000, -1).T
    request, kept = pickled(([(array,)], {})), []
    for number in range(4):
        kept.append(first_argument(*request))
        assert (kept[-1] == array).all() and kept[-1].flags.f_contiguous
        kept[-1][0, 0] = number + 1
    assert [copy[0, 0] for copy in kept] == [1, 2, 3, 4]
    assert len(os.listdir("/proc/self/fd")) - before == {None: 5, "descriptors": 2}.get(lack, 0)
    del request, kept
    assert len(os.listdir("/proc/self/fd")) == before


def test_a_large_array_stays_read_only_and_is_no_memmap_to_joblib() -> None:
    array = numpy.ones(LARGE_BYTES // 8)
    assert not has_shareable_memory(first_argument(*pickled(([(array,)], {}))))
    array.flags.writeable = False
    assert not first_argument(*pickled(([(array,)], {}))).flags.writeable


def test_an_answer_copies_only_a_large_result_that_can_change() -> None:
    def answer(result: object) -> tuple[bytes, list[bytes]]:
        results = apart.Results()
        [(head, data, _)] = calling.make(
            calling.VERSION, lambda: (lambda: result, ([()], {})), buffers=results
        )
        return data, results.take(head)

    data, array = os.urandom(LARGE_BYTES), numpy.zeros(LARGE_BYTES // 8)
    (_, [sent]), peak = allocated(lambda: answer(data))
    assert sent is data and round(peak / LARGE_BYTES) == 0
    (text, buffers), peak = allocated(lambda: answer(array))
    array[:] = 1
    [result], _ = pickle.loads(text, buffers=buffers)
    assert not result.any() and round(peak / LARGE_BYTES) == 1


def test_a_tunnel_reads_a_long_answer_into_its_place() -> None:
    data = os.urandom(LARGE_BYTES)
    chunks = [data[start : start + 50_000] for start in range(0, len(data), 50_000)]
    body = b"".join(b"%x\r\n%b\r\n" % (len(chunk), chunk) for chunk in chunks)
    stream = mock.Mock()
    stream.makefile.return_value = io.BytesIO(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n" + body)
    response = http.client.HTTPResponse(stream)
    response.begin()
    tunnel = Tunnel(stream, response, contextlib.ExitStack())
    read, peak = allocated(lambda: tunnel.read(len(data)))
    assert read == data and round(peak / LARGE_BYTES) == 1
    with pytest.raises(BROKEN):
        wire.exactly(tunnel, 1)


def test_a_chunk_sends_nothing_for_a_call_but_its_arguments() -> None:
    arguments = [(number,) for number in range(1000)]
    [part], _ = pickled((arguments, {}))
    assert len(part) < len(pickle.dumps(arguments)) + 200


def test_a_worker_makes_no_class_for_a_call() -> None:
    kept = Globals()
    loaders = [kept.loader(io.BytesIO(), []) for _ in range(3)]
    assert len({type(load.__self__) for load in loaders}) == 1


@contextlib.contextmanager
def connected_worker() -> Iterator[tuple[serve._Server, wire.Stream]]:
    """A worker's side of a connection, and the client's after the greeting."""
    with mock.patch.object(serve._Server, "_accept"), mock.patch("socket.create_server"):
        server = serve._Server(b"key", 0, alone_seconds=60)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        to_worker = socket.create_connection(listener.getsockname(), timeout=60)
        talking = threading.Thread(target=server._talk, args=(serve._Connection(listener.accept()[0]),))
    talking.start()
    with to_worker, to_worker.makefile("rb") as reader:
        client = types.SimpleNamespace(read=reader.read, write=to_worker.sendall)
        wire.greet_worker(client, b"key")
        wire.receive(client)
        yield server, client
    talking.join()


def test_only_the_first_request_of_a_connection_passes_from_one_thread_to_another() -> None:
    threads, receive = [], serve._Server._receive

    def noted(server: serve._Server, connection: serve._Connection) -> None:
        threads.append(threading.current_thread())
        receive(server, connection)

    with mock.patch.object(serve._Server, "_receive", noted), connected_worker() as (server, client):
        for number in range(1, 11):
            wire.send(client, (wire.CALL, number, number, (), (), (), ()))
            assert server.next_request() == (wire.CALL, number, [], [])
            server.answer({"number": number}, [])
            assert wire.receive(client) == ({"number": number}, 0)
    assert len(threads) == 10 and threads.count(threading.current_thread()) == 9


@pytest.mark.parametrize("is_silent", [False, True], ids=["closed", "silent"])
def test_a_busy_worker_notices_that_its_client_is_gone(
    monkeypatch: pytest.MonkeyPatch, is_silent: bool
) -> None:
    if is_silent:
        # Each look at the clock finds it an hour later.
        monkeypatch.setattr(serve, "time", types.SimpleNamespace(monotonic=itertools.count(0, 3600).__next__))
    with connected_worker() as (server, client):
        wire.send(client, (wire.CALL, 1, 0, (), (), (), ()))
        server.next_request()
        if is_silent:
            assert client.read(1) == b""
    assert server._current is None


@pytest.mark.parametrize(
    "modules", ["joblib, windlass", "sys, windlass; assert 'joblib' not in sys.modules; import joblib"]
)
def test_the_name_of_a_backend_is_answered_with_what_to_write(modules: str) -> None:
    program = f"import {modules}; joblib.Parallel(2, backend='windlass')"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert "pool.joblib()" in done.stderr.splitlines()[-1]

"""Times operations of Windlass and what one would use instead, in turn."""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import threading
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import joblib
import numpy
import windlass
from timing import OTHER_NODE, PATIENCE_SECONDS, ROUNDS, Step, compare, measure_all, scaled, sh, until

ECHO = """
import socket
server = socket.create_server(("127.0.0.1", 0))
print(server.getsockname()[1], flush=True)
while True:
    with server.accept()[0] as connection:
        connection.sendall(connection.recv(1))
"""


def many_runs() -> None:
    count = scaled(20_000)
    sh("windlass slurm link slurm")
    # These take all CPUs, so that the jobs wait.
    first = sh(f"windlass run -d --priority 100 --array 1-3 --cpus {os.cpu_count()} -- sleep 1000")
    try:
        until("full nodes", lambda: len(sh("slurm/squeue -h -t RUNNING").splitlines()) == 3)
        submit = f"{os.environ['LOAD']} submit --clients 16 --jobs {count}"
        compare(f"`scancel` of {count} jobs", "slurm/scancel -u load", "submitting them", submit, 10)
        assert not sh("slurm/squeue -h -u load"), "jobs are left"
        assert not json.loads(sh("windlass ps --state succeeded --json"))["runs"], "jobs have run"
    finally:
        sh(f"windlass cancel {first}")


def last_lines() -> None:
    count = scaled(12_000_000)
    sh(f"seq {count} > many; seq 10 > few")
    # In parts, so that no output is dropped.
    slowly = f"windlass run -d --on {OTHER_NODE} -- split -b 2M --filter 'cat; sleep 0.02'"
    many, few = sh(f"{slowly} many"), sh(f"{slowly} few")
    sh(f"windlass wait {many} {few}")
    assert sh(f"windlass logs -n 10 {many}") == sh("tail many"), "these are not the last lines"
    work = f"`logs -n 10` of {count} lines on another node"
    compare(work, f"windlass logs -n 10 {many}", "of 10 lines", f"windlass logs -n 10 {few}", 1 / 2)


def lines_of_array() -> None:
    count = scaled(1_000_000)
    sh(f"seq {count} > lines")
    run = sh("windlass run -d --array 1-4 -- cat lines")
    sh(f"windlass wait {run}")
    sed = "sed 's/^/[1] /' lines lines lines lines"
    compare(f"`logs` of an array with {4 * count} lines", f"windlass logs {run}", "`sed`", sed, 1 / 2)


def artifacts_of_array() -> None:
    count = scaled(2_000)
    run = sh(f"windlass run -d --array 1-{count} --get out -- sh -c 'echo $WINDLASS_INDEX > out'")
    sh(f"windlass wait {run} && windlass artifact get {run} --to first")
    assert Path(f"first/{count}/out").read_text() == f"{count}\n", "the artifact differs"
    get = f"windlass artifact get {run} --to got"
    compare(f"`artifact get` of {count} elements", get, "`cp`", "cp -r first copy", 1 / 3, "rm -rf got copy")


def array_with_get() -> None:
    count = scaled(2_000)
    ours = f"windlass run --array 1-{count} --get out=each -- sh -c 'echo $$ > out'"
    xargs = f"seq {count} | xargs -P 6 -I N sh -c 'echo $$ > plain/N'"
    before = "rm -rf each plain; mkdir plain"
    compare(f"`run --array 1-{count} --get`", ours, "`xargs`", xargs, 1 / 3, before)


def one_file_of_many() -> None:
    reads, count = scaled(100), scaled(20_000)

    def reader(client: windlass.Client, files: int) -> Step:
        script = f"mkdir out; seq {files} | split -a 5 -d -l 1 - out/"
        run = client.submit(["sh", "-c", script], artifacts=["out"])
        assert run.wait(), "the files were not made"
        return lambda: [run.read(f"out/{number:05}") for number in range(reads)]

    with windlass.Client() as client:
        work = f"{reads} × `run.read` among {count} files"
        compare(work, reader(client, count), f"among {reads}", reader(client, reads), 0.8)


def uploads() -> None:
    count, size = scaled(20_000), scaled(1_000_000_000)
    sh(f"mkdir tree; seq {count} | split -a 5 -d -l 1 - tree/")
    upload, rsync = "windlass run -d --hold --upload tree -- true", "rsync -a tree/ mirror"
    sh(f"{upload} && {rsync}")
    compare(f"an unchanged upload of {count} files", upload, "`rsync`", rsync, 1 / 2)

    upload = "windlass run -d --hold --upload large -- true"
    copies = "for copy in 1 2; do rsync --fsync large large-$copy; done"
    before = f"rm -f large-*; head -c {size} /dev/urandom > large"
    compare(f"a new upload of {size / 1e6:g} MB", upload, "two copies by `rsync`", copies, 1, before)


def containers() -> None:
    count = scaled(2_000)
    Path("root/bin").mkdir(parents=True)
    shutil.copy("/bin/busybox", "root/bin/true")
    array = f"windlass run --array 1-{count}"
    ours = f"{array} --rootfs {os.getcwd()}/root -- /bin/true"
    compare(f"{count} elements with `--rootfs`", ours, "without", f"{array} -- /bin/true", 1 / 4)


def exchange(port: int, data: bytes = b"x") -> bytes:
    with socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS) as connection:
        connection.sendall(data)
        return connection.recv(1)


def new_connections() -> None:
    count = scaled(100)
    Path("echo.py").write_text(ECHO)
    with contextlib.ExitStack() as closing:
        run = sh(f"windlass run -d --on {OTHER_NODE} -- {sys.executable} echo.py")
        closing.callback(sh, f"windlass cancel {run}")
        port = int(str(until("the server", lambda: sh(f"windlass logs {run}"))))

        with socket.create_server(("127.0.0.1", 0)) as free:
            forwarded = free.getsockname()[1]
        words = ["windlass", "port-forward", run, f"{forwarded}:{port}"]
        forward = subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        closing.enter_context(forward)
        closing.callback(forward.terminate)

        def answers() -> bool:
            with contextlib.suppress(OSError):
                return exchange(forwarded) == b"x"
            return False

        until("the forwarded port", answers)
        relay = closing.enter_context(socket.create_server(("127.0.0.1", 0)))

        def pass_on() -> None:
            for _ in range(ROUNDS * count):
                with relay.accept()[0] as connection:
                    connection.sendall(exchange(port, connection.recv(1)))

        def connect(to: int) -> None:
            assert all(exchange(to) == b"x" for _ in range(count)), "an answer is missing"

        threading.Thread(target=pass_on, daemon=True).start()
        work, relayed = f"{count} connections through `port-forward`", relay.getsockname()[1]
        compare(work, lambda: connect(forwarded), "a relay in Python", lambda: connect(relayed), 1 / 3)


def map_with_arguments() -> None:
    count = scaled(100)

    # Equal arguments would be stored only once.
    def arguments() -> list[bytes]:
        return [os.urandom(2_000_000) for _ in range(count)]

    with windlass.Executor() as pool:
        compare(
            f"`Executor().map` of {count} × 2 MB",
            lambda: list(pool.map(len, arguments())),
            "separate calls",
            lambda: [future.result() for future in [pool.submit(len, data) for data in arguments()]],
            1,
        )


def small_calls() -> None:
    calls, items = scaled(10_000), scaled(200_000)
    with ProcessPoolExecutor(2) as local, windlass.Executor(2) as pool:

        def each(executor: ProcessPoolExecutor | windlass.Executor) -> Step:
            return lambda: [future.result() for future in [executor.submit(abs, n) for n in range(calls)]]

        def in_chunks(executor: ProcessPoolExecutor | windlass.Executor) -> Step:
            return lambda: list(executor.map(abs, range(items), chunksize=1_000))

        # The first calls start the workers.
        each(local)(), each(pool)()
        baseline = "`ProcessPoolExecutor`"
        compare(f"{calls} small calls on `Executor(2)`", each(pool), baseline, each(local), 0.8)
        compare(f"{items} calls in chunks", in_chunks(pool), baseline, in_chunks(local), 1 / 2)


def shared_argument() -> None:
    shared = numpy.ones(scaled(5_000_000))

    def calls() -> None:
        joblib.Parallel(2)(joblib.delayed(numpy.sum)(shared) for _ in range(20))

    with windlass.Executor(2) as pool:

        def on_cluster() -> None:
            with pool.joblib():
                calls()

        # The first calls start the workers.
        on_cluster(), calls()
        compare(f"joblib with {shared.nbytes / 1e6:g} MB shared", on_cluster, "loky", calls, 1)


if __name__ == "__main__":
    measure_all(
        many_runs,
        last_lines,
        lines_of_array,
        artifacts_of_array,
        array_with_get,
        one_file_of_many,
        uploads,
        containers,
        new_connections,
        map_with_arguments,
        small_calls,
        shared_argument,
    )

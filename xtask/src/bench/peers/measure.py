"""measure.py ROUNDS SCALE: gives Windlass and other schedulers the same work, in turn.

It prints a line of JSON for each comparison: the work, and the seconds of each round by scheduler.
`windlass`, `parallel` and `sbatch` are in the path, and WINDLASS_NODE names a node with two CPUs.
"""

import contextlib
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any

import distributed
import hyperqueue
import ray
import windlass

WORKERS = 2
TRUE = "/bin/true"
ROUNDS, SCALE = int(sys.argv[1]), float(sys.argv[2])
COMMANDS, LINKS, CALLS, BYTES = (max(1, int(count * SCALE)) for count in (1000, 200, 2000, 100_000_000))

# Runs until its input ends.
HYPERQUEUE = """
import sys
from hyperqueue.cluster import LocalCluster, WorkerConfig
with LocalCluster(sys.argv[1]) as cluster:
    sys.stdin.readline()
    cluster.start_worker(WorkerConfig(cores=int(sys.argv[2])))
    sys.stdin.read()
"""

# Calls a function with each of some values, and returns the results.
Mapper = Callable[[Callable[[Any], Any], list[Any]], list[Any]]


def compare(work: str, rounds: int, contenders: dict[str, Callable[[], object]]) -> None:
    """The first round warms them up, and does not count."""
    seconds: dict[str, list[float]] = {name: [] for name in contenders}
    for _ in range(rounds + 1):
        for name, contender in contenders.items():
            begun = time.perf_counter()
            contender()
            seconds[name].append(time.perf_counter() - begun)
    print(json.dumps({"work": work, "seconds": [[name, it[1:]] for name, it in seconds.items()]}), flush=True)


def shell(line: str) -> Callable[[], object]:
    return lambda: subprocess.run(line, shell=True, check=True, stdout=subprocess.DEVNULL)


def same(value: Any) -> Any:
    return value


def run_true(_: int) -> int:
    return subprocess.run([TRUE], check=True).returncode


def with_futures(pool: Any) -> Mapper:
    return lambda function, values: [it.result() for it in [pool.submit(function, value) for value in values]]


def start_libraries(closing: contextlib.ExitStack) -> dict[str, Mapper]:
    dask = closing.enter_context(
        distributed.Client(n_workers=WORKERS, threads_per_worker=1, dashboard_address=None)
    )
    closing.enter_context(
        ray.init("local", num_cpus=WORKERS, include_dashboard=False, _node_ip_address="127.0.0.1")
    )
    remote = {function: ray.remote(function).remote for function in (same, run_true)}
    return {
        "Dask": lambda function, values: dask.gather(dask.map(function, values, pure=False)),
        "Ray": lambda function, values: ray.get([remote[function](value) for value in values]),
    }


def until(is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 120
    while not is_done():
        if time.monotonic() > deadline:
            raise TimeoutError("HyperQueue makes no progress")
        time.sleep(0.01)


class StillRunningError(Exception):
    pass


def has_succeeded(client: hyperqueue.Client, job: int) -> bool:
    """Asks once. `wait_for_jobs` of the client sleeps a second between two questions, which would count."""

    def stop_waiting(jobs: dict[int, dict[str, Any]]) -> None:
        if not jobs[job]["completed"]:
            raise StillRunningError

    try:
        return not client.connection.wait_for_jobs([job], stop_waiting)
    except StillRunningError:
        return False


def start_hyperqueue(closing: contextlib.ExitStack) -> hyperqueue.Client:
    """In a small process of its own: the worker forks for each task, which is slow beside Ray and Dask."""
    directory = Path("hyperqueue").absolute()
    program = [sys.executable, "-c", HYPERQUEUE, str(directory), str(WORKERS)]
    server = closing.enter_context(subprocess.Popen(program, stdin=subprocess.PIPE, bufsize=0))
    until((directory / "hq-current/access.json").exists)
    assert server.stdin is not None
    server.stdin.write(b"start the worker\n")
    return hyperqueue.Client(directory)


def compare_commands(libraries: dict[str, Mapper], client: hyperqueue.Client) -> None:
    def on_hyperqueue(count: int, chained: bool) -> None:
        job, before = hyperqueue.Job(), []
        for _ in range(count):
            task = job.program([TRUE], deps=before, stdout=None, stderr=None)
            before = [task] if chained else []
        submitted = client.submit(job)
        until(lambda: has_succeeded(client, submitted.id))

    array = {
        "Windlass": shell(f"windlass run --array 1-{COMMANDS} -- {TRUE}"),
        "xargs": shell(f"seq {COMMANDS} | xargs -P{WORKERS} -n1 {TRUE}"),
        "GNU parallel": shell(f"seq {COMMANDS} | parallel -j{WORKERS} {TRUE}"),
        "HyperQueue": lambda: on_hyperqueue(COMMANDS, chained=False),
        "Dask": lambda: libraries["Dask"](run_true, list(range(COMMANDS))),
        "Ray": lambda: libraries["Ray"](run_true, list(range(COMMANDS))),
        "Slurm": shell(f"sbatch --wait --array 1-{COMMANDS} --output /dev/null --wrap {TRUE}"),
    }
    compare(f"{COMMANDS} × {TRUE}", ROUNDS, array)

    tasks = [{"name": f"t{n}", "command": [TRUE], "needs": [f"t{n - 1}"] if n else []} for n in range(LINKS)]
    Path("chain.json").write_text(json.dumps({"name": "chain", "tasks": tasks}))
    chain = {
        "Windlass": shell("windlass run --file chain.json"),
        "HyperQueue": lambda: on_hyperqueue(LINKS, chained=True),
    }
    compare(f"a chain of {LINKS} × {TRUE}", ROUNDS, chain)
    one = {"Windlass": shell(f"windlass run -- {TRUE}"), "Slurm": shell(f"srun {TRUE}")}
    compare(f"one {TRUE}, from a shell and back", 10 * ROUNDS, one)


def compare_calls(work: str, rounds: int, mappers: dict[str, Mapper], values: list[Any]) -> None:
    def echo(mapper: Mapper) -> Callable[[], None]:
        def checked() -> None:
            assert mapper(same, values) == values

        return checked

    compare(work, rounds, {name: echo(mapper) for name, mapper in mappers.items()})


def main() -> None:
    with contextlib.ExitStack() as closing:
        # It forks, so it starts before the others have threads.
        processes = with_futures(closing.enter_context(ProcessPoolExecutor(WORKERS)))
        processes(same, list(range(WORKERS)))
        libraries = start_libraries(closing)
        compare_commands(libraries, start_hyperqueue(closing))
        with windlass.Executor(WORKERS, idle_timeout="1h") as pool:
            warm = {"Windlass": with_futures(pool), **libraries, "ProcessPoolExecutor": processes}
            compare_calls(f"{CALLS} calls of a small function", ROUNDS, warm, list(range(CALLS)))
            compare_calls("one call and back", 30 * ROUNDS, warm, [1])
            compare_calls(f"{BYTES / 1e6:g} MB to a worker and back", ROUNDS, warm, [os.urandom(BYTES)])
    with windlass.Executor() as pool:
        cold = {
            "Windlass": lambda: pool.submit(same, 1).result(),
            "a Python that imports cloudpickle": shell(f"{sys.executable} -c 'import cloudpickle'"),
        }
        compare("one call as a run of its own", 10 * ROUNDS, cold)


if __name__ == "__main__":
    main()

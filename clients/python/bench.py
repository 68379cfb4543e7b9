"""Measures both kinds of executor on the node that the command line would call, in turn with their peers.

Dask (`distributed`) and Ray take part if they are installed.
"""

import contextlib
import importlib.util
import os
import statistics
import subprocess
import sys
import time
from concurrent.futures import ProcessPoolExecutor

from windlass import Executor

WORKERS = 2
LARGE = os.urandom(100_000_000)


def same(value):
    return value


def with_futures(submit):
    return lambda values: [future.result() for future in [submit(same, value) for value in values]]


def contenders(closing):
    """Each calls `same` with some values, and returns the results."""
    found = {
        "ProcessPoolExecutor": with_futures(closing.enter_context(ProcessPoolExecutor(WORKERS)).submit),
    }
    found["ProcessPoolExecutor"](range(WORKERS))
    found["Windlass"] = with_futures(closing.enter_context(Executor(WORKERS, idle_timeout="1h")).submit)
    if importlib.util.find_spec("distributed"):
        from distributed import Client

        dask = closing.enter_context(Client(n_workers=WORKERS, threads_per_worker=1, dashboard_address=None))
        found["Dask"] = lambda values: dask.gather([dask.submit(same, one, pure=False) for one in values])
    if importlib.util.find_spec("ray"):
        os.environ["RAY_USAGE_STATS_ENABLED"] = "0"
        import ray

        local = ray.init("local", num_cpus=WORKERS, include_dashboard=False, _node_ip_address="127.0.0.1")
        closing.enter_context(local)
        remote = ray.remote(same).remote
        found["Ray"] = lambda values: ray.get([remote(one) for one in values])
    return found


def compare(title, rounds, all_of_them, values):
    """The first round warms them up."""
    seconds = {name: [] for name in all_of_them}
    for _ in range(rounds + 1):
        for name, work in all_of_them.items():
            given = values()
            begun = time.perf_counter()
            results = work(given)
            seconds[name].append(time.perf_counter() - begun)
            assert results == given
    print(title)
    for name, all_rounds in seconds.items():
        print(f"{1000 * statistics.median(all_rounds[1:]):10.2f} ms  {name}")


def start_python(values):
    subprocess.run([sys.executable, "-c", "import cloudpickle"], check=True)
    return values


if __name__ == "__main__":
    with contextlib.ExitStack() as closing:
        warm = contenders(closing)
        compare("2,000 × submit", 5, warm, lambda: list(range(2000)))
        compare("one call and back", 101, warm, lambda: [1])
        compare("100 MB and back", 5, warm, lambda: [os.urandom(8) + LARGE])
    with Executor() as pool:
        cold = {"Windlass": with_futures(pool.submit), "one Python": start_python}
        compare("one call as a run of its own", 31, cold, lambda: [1])

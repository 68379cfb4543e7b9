"""Measures the executor on the node that the command line would call, in turn with its baselines."""

import statistics
import subprocess
import sys
import time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from os import cpu_count

from windlass import Executor

CALLS = 100_000
CHUNK = 5_000


def start_python(_=None):
    subprocess.run([sys.executable, "-c", "import cloudpickle"], check=True)


def start_pythons():
    with ThreadPoolExecutor(cpu_count()) as threads:
        list(threads.map(start_python, range(CALLS // CHUNK)))


def map_with(pool):
    assert sum(pool.map(abs, range(CALLS), chunksize=CHUNK)) == CALLS * (CALLS - 1) // 2


def compare(rounds, contenders):
    seconds = {name: [] for name in contenders}
    for _ in range(rounds):
        for name, work in contenders.items():
            begun = time.perf_counter()
            work()
            seconds[name].append(time.perf_counter() - begun)
    for name, all_rounds in seconds.items():
        print(f"{1000 * statistics.median(all_rounds):7.0f} ms  {name}")


if __name__ == "__main__":
    with ProcessPoolExecutor() as local, Executor(progress=False) as pool:
        map_with(local)
        compare(31, {"submit(f).result()": lambda: pool.submit(abs, 1).result(), "one Python": start_python})
        compare(
            7,
            {
                "map of 100,000 calls in chunks of 5,000": lambda: map_with(pool),
                "20 Pythons": start_pythons,
                "the same map with ProcessPoolExecutor": lambda: map_with(local),
            },
        )

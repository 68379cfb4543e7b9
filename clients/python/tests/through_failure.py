"""Follows output and waits for futures, while the test of the cluster kills the node that it calls."""

import os
import sys
import time
from pathlib import Path

from windlass import Client, Executor

go, calls = Path("go").resolve(), Path("calls").resolve()


def square(x):
    while not go.exists():
        time.sleep(0.05)
    return x * x


def counted(x):
    with calls.open("a") as file:
        file.write(f"{x} ")
    return square(x), os.getpid()


client, there = Client(patience=120), {"cpus": 0.1, "nodes": {"names": [sys.argv[1]]}}
script = "echo before; until test -e go; do sleep 0.05; done; echo after"
output = client.submit(["sh", "-c", script], **there).output()
with Executor(client, **there) as pool, Executor(client, max_workers=1, **there) as warm:
    squares, of_warm = pool.map(square, range(4)), warm.map(counted, range(3))
    while not calls.exists():
        time.sleep(0.05)
    print(next(output).data.decode(), end="", flush=True)
    print(b"".join(piece.data for piece in output).decode(), end="")
    print(list(squares), pool.submit(square, 5).result())
    values, processes = zip(*of_warm, strict=True)
    print(values, f"in {len(set(processes))} process by the calls {calls.read_text().strip()}")

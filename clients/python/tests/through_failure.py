"""Follows output and waits for futures, while the test of the cluster kills the node that it calls."""

import sys
import time
from pathlib import Path

from windlass import Client, Executor

go = Path("go").resolve()


def square(x):
    while not go.exists():
        time.sleep(0.05)
    return x * x


client = Client(patience=120)
script = "echo before; until test -e go; do sleep 0.05; done; echo after"
output = client.submit(["sh", "-c", script], cpus=0.1, nodes={"names": [sys.argv[1]]}).output()
with Executor(client, cpus=0.1, nodes={"names": [sys.argv[1]]}) as pool:
    squares = pool.map(square, range(4))
    print(next(output).data.decode(), end="", flush=True)
    print(b"".join(piece.data for piece in output).decode(), end="")
    print(list(squares), pool.submit(square, 5).result())

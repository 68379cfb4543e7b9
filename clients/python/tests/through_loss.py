"""Has calls on warm workers, through a node that only works, while the test kills their node."""

import os
import time
from pathlib import Path

from windlass import Client, Executor

calls = Path("calls").resolve()


def where():
    with calls.open("a") as file:
        file.write(f"{os.getpid()}\n")
    node = os.environ["WINDLASS_NODE_NAME"]
    time.sleep(600 if node == "doomed" else 0)
    return node


client, options = Client(patience=120), {"max_workers": 1, "cpus": 0.1}
with Executor(client, **options) as once, Executor(client, retries=1, **options) as again:
    failing, behind, repeated = once.submit(where), once.submit(where), again.submit(where)
    while not calls.exists() or len(calls.read_text().split()) < 2:
        time.sleep(0.05)
    print("running", flush=True)
    print(type(failing.exception()).__name__, behind.result(), repeated.result())

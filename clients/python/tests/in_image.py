"""Calls functions in the image `tool`, which has no Python until this one is mounted into it."""

import os
import sys
from pathlib import Path

from windlass import CannotStart, Client, Executor

client = Client(sys.argv[1])
with Executor(client, image="tool") as pool:
    error = pool.submit(abs, -1).exception()
    assert type(error) is CannotStart and "`python=` or `image=`" in str(error), error

python = Path(sys.executable).resolve()
needed = {"/usr", "/lib", "/lib64", sys.base_prefix}
volumes = [f"{path}:{path}:ro" for path in sorted(needed) if Path(path).exists()]
env = {"PATH": f"{python.parent}:/bin"}
with Executor(client, image="tool", container={"volumes": volumes}, env=env) as pool:
    assert pool.submit(os.path.exists, "/.dockerenv").result()
    assert "app:x:700" in pool.submit(Path("/etc/passwd").read_text).result()
    assert list(pool.map(lambda x: x * x, range(4), chunksize=2)) == [0, 1, 4, 9]
    assert type(pool.submit(int, "x").exception()) is ValueError
with Executor(client, max_workers=1, image="tool", container={"volumes": volumes}, env=env) as pool:
    assert list(pool.map(os.path.exists, ["/.dockerenv", "/nowhere"])) == [True, False]

misspelled = client.submit(["true"], image="tuul", container={"pull": "never"})
assert not misspelled.wait()
assert misspelled.rerun(image="tool").wait()

"""Tests for the nodes `a` and `b`. They and this process each see their own directory at `LOCAL`.

A node is healthy unless that directory has the file `broken`. `UV` is the path of uv.
"""

import importlib
import os
import re
import subprocess
import sys
import time
import zipfile
from pathlib import Path

import dask.bag
import pytest

from windlass import Executor

LOCAL = os.environ["LOCAL"]
GUIDE = Path(__file__).parents[3] / "docs/guides/python.md"
#: All that a node has, so that two workers are on different nodes.
CPUS = 2


def shell(client, node, script):
    assert client.submit(["sh", "-c", script], cwd=LOCAL, cpus=0, nodes={"names": [node]}).wait(60)


def nodes_of(pool):
    return set(pool.map(lambda _: time.sleep(0.1) or os.environ["WINDLASS_NODE_NAME"], range(4), timeout=60))


def test_dask_keeps_all_rows(until):
    with Executor(2, cpus=CPUS, env={"TMPDIR": LOCAL}, initializer=__import__, initargs=["dask.bag"]) as pool:
        until(lambda: nodes_of(pool) == {"a", "b"})
        groups = dask.bag.range(400, npartitions=8).groupby(lambda row: str(row % 8)).compute(scheduler=pool)
    assert [len(rows) for _, rows in groups] == [50] * 8


@pytest.mark.parametrize("imports_late", [False, True])
def test_a_node_that_lacks_a_module_fails_no_call(client, until, monkeypatch, imports_late):
    source = "def step(x): return __import__('time').sleep(0.1) or x"
    shell(client, "a", f'echo "{source}" > lab.py')
    Path("lab.py").write_text(source)
    monkeypatch.syspath_prepend(Path.cwd())
    step = (lambda x: __import__("lab").step(x)) if imports_late else importlib.import_module("lab").step
    with Executor(2, cpus=CPUS, env={"PYTHONPATH": LOCAL}, retries=int(imports_late)) as pool:
        until(lambda: nodes_of(pool) == {"a", "b"})
        assert type(pool.submit(__import__, "typo").exception(60)) is ModuleNotFoundError
        assert type(pool.submit(__import__, "typo").exception(60)) is ModuleNotFoundError
        with pytest.warns(UserWarning, match="avoids the node b.*'lab'"):
            assert list(pool.map(step, range(40), timeout=60)) == [*range(40)]
        assert nodes_of(pool) == {"a"}


@pytest.mark.parametrize("node", ["a", "b"])
def test_a_worker_finds_the_node_that_has_its_interpreter(client, node):
    shell(client, node, f"ln -s {Path(sys.executable).resolve()} python-{node}")
    with Executor(1, python=f"{LOCAL}/python-{node}") as pool:
        assert nodes_of(pool) == {node}


def test_uv_gives_workers_the_packages_of_the_caller(until):
    # The uploaded wheels stand in for an index, which also has a newer version.
    Path("index").mkdir()
    for version in ("1.0", "2.0"):
        with zipfile.ZipFile(f"index/model-{version}-py3-none-any.whl", "w") as wheel:
            info = f"model-{version}.dist-info"
            wheel.writestr("model.py", f"VERSION = '{version}'")
            wheel.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: model\nVersion: {version}\n")
            wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
            wheel.writestr(f"{info}/RECORD", "")
    path = f"{Path(os.environ['UV']).parent}:{sys.base_prefix}/bin:/usr/bin:/bin"
    env = {"PATH": path, "HOME": LOCAL, "TMPDIR": LOCAL, "UV_OFFLINE": "1", "UV_FIND_LINKS": "index"}
    freeze = re.search(r"uv pip freeze .*", GUIDE.read_text())[0]
    subprocess.run(f"uv venv && uv pip install model==1.0 && {freeze}", shell=True, env=env, check=True)

    def executor(max_workers, python, files):
        return Executor(max_workers, python=python, files=[*files, "index"], env=env, cpus=CPUS)

    def look(_):
        time.sleep(0.1)
        return os.environ["WINDLASS_NODE_NAME"], __import__("model").VERSION

    names = {"Executor": executor}
    exec(re.search(r"```python\n(import sys\n.*?)```", GUIDE.read_text(), re.DOTALL)[1], names)
    with names["pool"] as pool:
        until(lambda: set(pool.map(look, range(4), timeout=60)) == {("a", "1.0"), ("b", "1.0")})
    with executor(None, names["uv"], ["requirements.txt"]) as pool:
        assert pool.submit(look, 0).result(60)[1] == "1.0"


def test_a_worker_leaves_a_degraded_node(client):
    with Executor(1, idle_timeout="1h") as pool:
        before = nodes_of(pool)
        breaks = pool.submit(Path(LOCAL, "broken").touch)
        breaks.result(60)
        assert breaks.run.wait(60)
        assert nodes_of(pool) == {"a", "b"} - before


if __name__ == "__main__":
    sys.exit(pytest.main([__file__, "-p", "no:cacheprovider", "--tb=short", "--basetemp", f"{LOCAL}/tests"]))

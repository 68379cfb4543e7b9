"""Stale copies of the files that a command names."""

import json
from pathlib import Path
from typing import Any

import pytest

from windlass import Client, named_files, paths


def expected(command: list[str], **fields: Any) -> list[str]:
    headers = named_files.headers({"command": command, "cwd": "/here", **fields})
    return [file["path"] for file in json.loads(headers.get("windlass-expected-files", "[]"))]


def test_scripts_and_small_inputs_are_expected() -> None:
    for name in ("train.py", "lib.py", "a.yaml", "a.out", "sh"):
        Path(name).touch()
    Path("large").write_bytes(bytes(named_files.BYTES_MAX + 1))

    for command in ("python3 train.py", "python3 -m train"):
        assert expected(command.split()) == ["train.py", "lib.py"]
    assert expected(["sh", "-c", "python3 train.py; cat a.out"]) == ["train.py", "lib.py"]
    assert expected(["fit", "--config=a.yaml", "-o", "a.out", "--out=a.out", "large", "."]) == ["a.yaml"]
    for fields in ({"cwd": None}, {"each_node": True}, {"nodes": {"names": ["beta"]}}):
        assert expected(["python3", "train.py"], **fields) == []


def test_a_command_does_not_start_with_a_stale_copy(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    here, there = Path("job.sh"), Path("of-node/job.sh")
    there.parent.mkdir()
    there.write_text("echo old")
    monkeypatch.setattr(paths, "working_directory", lambda _: str(there.parent.resolve()))

    for text, is_same in (("echo old", True), ("echo new", False)):
        here.write_text(text)
        while here.stat().st_ctime < there.stat().st_ctime + 0.002:
            here.touch()
        assert bool(client.submit(["sh", "job.sh"]).wait(60)) == is_same
    assert client.submit(["sh", "job.sh"], cwd=".").wait(60)

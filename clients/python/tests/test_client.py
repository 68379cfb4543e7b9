"""Jobs and runs."""

import os
import pty
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from windlass import Client, Refused, Unreachable, WindlassError, notices, outcome


def text(run, stream="stdout"):
    return b"".join(piece.data for piece in run.output() if piece.stream == stream)


def test_a_command_runs_here_and_belongs_to_the_same_owner_as_from_the_command_line(client, windlass):
    run = client.submit(["sh", "-c", r"pwd; printf '\377%s' $0 >&2; exit 3", "😀"], cpus=0.5)
    end = run.wait()
    assert (bool(end), end.state, end.exit_code) == (False, "failed", 3)
    assert (text(run), text(run, "stderr")) == (f"{os.getcwd()}\n".encode(), b"\xff" + "😀".encode())
    assert run.status()["owner"] == client.run(windlass("run", "-d", "--", "true")).status()["owner"]


def test_a_rerun_takes_another_timeout(client):
    run = client.submit(["sh", "-c", "sleep 0.5; test -e again || sleep 600"], timeout="10ms")
    assert not run.wait()
    Path("again").touch()
    assert run.rerun(timeout=60).wait()


def test_a_rerun_repeats_what_has_failed_and_keeps_the_other_results(client):
    script = 'test $WINDLASS_INDEX != 2 -o -e fixed && echo "[$WINDLASS_INDEX]" > $WINDLASS_RESULT'
    run = client.submit(["sh", "-c", script], array="1-3")
    run.wait()
    assert [(row["state"], row["result"]) for row in run.results("[1-2]")] == [
        ("succeeded", [1]),
        ("failed", None),
    ]
    Path("fixed").touch()
    again = run.rerun(failed=True)
    assert again.wait() and [row["result"] for row in again.results()] == [[1], [2], [3]]


def test_a_sweep_is_repaired_with_a_new_file_and_its_rows_name_the_artifacts(client):
    Path("train.sh").write_text("test $1 = 0 && echo old > model")
    options = {"matrix": {"seed": range(2)}, "files": ["train.sh"], "artifacts": ["model"]}
    run = client.submit(["sh", "train.sh", "{seed}"], **options)
    assert not run.wait()
    Path("train.sh").write_text("echo new > model")
    with pytest.warns(UserWarning, match=r"`files=\[PATH\]`"):
        assert not run.rerun(failed=True).wait()
    again = run.rerun(failed=True, files=["train.sh"])
    assert again.wait()
    old, new = (row["id"] for row in again.results())
    again.download("model", "best/of/all", old)
    again.download("model", ".", new)
    assert (Path("best/of/all").read_text(), Path("model").read_text()) == ("old\n", "new\n")


def test_artifacts_are_read_through_links(client):
    script = "mkdir ck; printf 3 > ck/e3.pt; ln -s ck/e3.pt best.pt; ln -s ck latest"
    run = client.submit(["sh", "-c", script], artifacts=["ck", "best.pt", "latest"])
    assert run.wait()
    assert [run.read("best.pt"), run.read("latest/e3.pt")] == [b"3", b"3"]
    with pytest.raises(Refused, match="`ck` is a directory(.|\\n)*windlass artifact get"):
        run.download("ck", "saved")


def test_a_download_replaces_no_local_work(client):
    Path("out").write_text("earlier")
    run = client.submit(["sh", "-c", "printf $WINDLASS_INDEX > out"], array="1-2", artifacts=["out"])
    assert run.wait()
    for index in "12":
        run.download("out", "out", f"main[{index}]")
        assert Path("out").read_text() == index

    Path("notes").write_text("mine")
    for same in (run, client.run(run.id)):
        with pytest.raises(WindlassError, match="written after the submission"):
            same.download("out", "notes", "main[1]")
    failed = client.submit(["sh", "-c", "printf half > out; false"], artifacts=["out"])
    assert not failed.wait()
    with pytest.raises(WindlassError, match="has not succeeded"):
        failed.download("out", "notes")
    with pytest.raises(WindlassError, match="may be incomplete"):
        failed.download("out", "fresh")
    assert Path("fresh").read_text() == "half"
    names = ["notes", f"notes.run-{run.id}", f"notes.run-{failed.id}"]
    assert [Path(name).read_text() for name in names] == ["mine", "1", "half"]


def test_threads_that_find_written_files_together_warn_once(client, monkeypatch):
    run = client.submit(["touch", "out"], artifacts=["out"])
    told, together = [], threading.Barrier(2, timeout=60)
    monkeypatch.setattr(notices, "warn", told.append)
    monkeypatch.setattr(run, "artifacts", lambda _: [{"files": [], "turn": together.wait()}])
    tell = outcome.tell_of_written
    threads = [threading.Thread(target=tell, args=(run, name, ["x"], None)) for name in "ab"]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(told) == 1


def test_a_list_is_read_across_its_pages(client):
    run = client.submit(["true"], array="1-2100", runner="noop")
    assert run.wait() and [one["index"] for one in run.elements()] == list(range(1, 2101))


def test_a_command_with_files_keeps_what_it_writes(client):
    Path("train.sh").write_text("echo weights > model")
    run = client.submit(["sh", "train.sh"], files=["train.sh"])
    assert run.wait(60) and run.read("model") == b"weights\n"
    run = client.submit(["sh", "train.sh"], files=["train.sh"], artifacts=[])
    assert run.wait(60) and not run.artifacts()


def test_files_travel_with_a_graph_and_artifacts_come_back(client):
    Path("tools/__pycache__").mkdir(parents=True)
    Path("tools/__pycache__/old").touch()
    Path("tools/größe 1").write_text("#!/bin/sh\nls tools\n")
    Path("tools/größe 1").chmod(0o755)
    first = {"name": "list", "files": ["tools"], "script": "'tools/größe 1' > out", "artifacts": ["out"]}
    second = {"name": "show", "needs": ["list"], "command": ["cat", "needs/list/out"]}
    run = client.submit({"tasks": [first, second]})
    assert text(run).decode() == "größe 1\n" == run.read("out", "list").decode()
    assert run.artifacts()[0]["files"][0]["path"] == "out"
    run.download("out", "saved", "list")
    with pytest.raises(Refused):
        run.download("missing", "saved", "list")
    assert (sorted(os.listdir()), Path("saved").read_text()) == (["saved", "tools"], "größe 1\n")


def test_a_task_has_the_umask_of_the_caller_unless_it_sets_one(client):
    before = os.umask(0o077)
    try:
        runs = [client.submit(["sh", "-c", "umask"], process=own) for own in (None, {"umask": "027"})]
    finally:
        os.umask(before)
    assert [text(run) for run in runs] == [b"0077\n", b"0027\n"]


def test_a_registered_job_is_started_with_parameters(client):
    job = {"name": "greet", "params": {"who": "world"}, "tasks": [{"command": ["echo", "${params.who}"]}]}
    assert [client.apply(job), client.apply(job)] == [1, 1]
    run = client.start("greet", {"who": "Ann"})
    assert (text(run), client.run("greet").id) == (b"Ann\n", run.id)


def test_the_job_of_another_owner_is_replaced_only_if_that_is_named(client):
    job = {"name": "shared", "tasks": [{"command": ["true"]}]}
    client.apply({**job, "owner": "colleague"})
    changed = {**job, "description": "changed"}
    with pytest.raises(Refused, match="a job of another user"):
        client.apply(changed)
    assert client.apply(changed, owner="colleague") == 2


def test_a_marked_tick_is_left_out_of_a_backfill(client):
    client.apply({"name": "leap", "schedule": "0 6 29 2 *", "tasks": [{"command": ["true"]}]})
    assert len(client.mark("leap", "2020-02-29", reason="done elsewhere")) == 1
    years = ("2020-01-01", "2024-12-31")
    assert [tick["state"] for tick in client.ticks("leap", *years)] == ["missing", "succeeded"]
    plan = client.backfill("leap", *years, unfinished=True, dry_run=True)
    assert plan["ticks"] == ["2024-02-29T06:00:00Z"]


def test_a_run_is_explained_waited_for_and_canceled(client, until):
    run = client.submit(["sleep", "600"], name="nap")
    with pytest.raises(TimeoutError):
        run.wait(0)
    until(lambda: run.why()[0]["reasons"][0]["code"] == "runs")
    assert 'value="0" max="1"' in run._repr_html_()
    run.cancel(reason="enough")
    assert run.wait().state == "canceled"


def test_a_name_selects_the_own_run_and_canceling_another_says_whose_it_is(client):
    own = client.submit(["true"], name="notebook")
    other = client.submit({"name": "notebook", "owner": "colleague", "tasks": [{"command": ["true"]}]})
    assert client.run("notebook").id == own.id
    with pytest.warns(UserWarning, match=f"run {other.id} belongs to `colleague`"):
        other.cancel()
    own.wait()
    other.wait()


def test_a_name_that_only_a_colleague_has_used_is_refused(client):
    other = client.submit({"name": "theirs", "owner": "colleague", "tasks": [{"command": ["true"]}]})
    with pytest.raises(WindlassError, match=f"run {other.id} of `colleague`"):
        client.run("theirs")
    other.wait()


def test_a_timeout_is_changed_with_the_warnings_of_the_node(client, until, monkeypatch):
    run = client.submit(["sleep", "600"])
    until(lambda: run.why()[0]["reasons"][0]["code"] == "runs")
    with pytest.raises(ValueError, match="above 0"):
        run.set_timeout(0)
    run.set_timeout(0.001)
    assert run.wait().state == "timed_out"

    with monkeypatch.context() as patch, pytest.warns(UserWarning, match="does not respond"):
        patch.setattr(run._transport, "post", lambda *_: {"warnings": ["node w does not respond"]})
        run.set_timeout(None)


def test_a_run_has_a_failure_site_only_if_the_node_names_one(client, monkeypatch):
    run = client.submit(["false"])
    run.wait()
    assert run.failure_site() is None

    # The single node of these tests cannot stand out.
    site = {"node": "beta", "gpu": 2}
    monkeypatch.setattr(run._transport, "get", lambda path: {"failure_site": site})
    assert run.failure_site() == site


def test_the_same_key_gives_the_same_run(client):
    assert len({client.submit(["true"], idempotency_key="once").id for _ in range(2)}) == 1


def test_mistakes_are_named(client):
    with pytest.raises(Refused, match="retrys: there is no such field.*retries") as refused:
        client.submit(["true"], retrys=2)
    assert refused.value.kind == "invalid-job"
    with pytest.raises(TypeError, match="list of words"):
        client.submit("echo hello")
    with pytest.raises(TypeError, match="list of paths"):
        client.submit(["true"], files=".")
    with pytest.raises(WindlassError, match="cannot upload `nothing`"):
        client.submit(["true"], files=["nothing"])
    with pytest.raises(Refused, match="token"):
        Client(token="wrong").run(1)
    with pytest.raises(Unreachable, match="windlass up"):
        Client("127.0.0.1:1", token="any").run(1)
    with pytest.raises(WindlassError, match="unencrypted"):
        Client("http://alpha.invalid", token="any").run(1)


def test_node_and_token_come_from_the_settings_unless_a_variable_names_them(monkeypatch, windlass):
    for name in ("cy", "bob"):
        Path(name).write_text(windlass("token", "create", name, "--role", "viewer") + "\r\n", "utf-8-sig")
    Path("settings.yaml").write_text(
        f"node: {os.environ['WINDLASS_NODE']}\ntoken-file: cy\nrun: {{retries: 1}}\n"
    )
    monkeypatch.delenv("WINDLASS_NODE")
    monkeypatch.setenv("WINDLASS_CONFIG", "settings.yaml")
    assert Client().owner == "cy"
    monkeypatch.setenv("WINDLASS_TOKEN_FILE", "bob")
    assert Client().owner == "bob"


def test_progress_is_shown_on_a_terminal_only():
    script = "import windlass; windlass.Client().submit(['true'], array='1-3').wait()"
    assert subprocess.run([sys.executable, "-c", script], capture_output=True, check=True).stderr == b""
    screen, terminal = pty.openpty()
    subprocess.run([sys.executable, "-c", script], stderr=terminal, check=True)
    assert b"#] 3 of 3" in os.read(screen, 4096)

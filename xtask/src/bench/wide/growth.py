"""Times operations at a usual size and at ten times that, which is to take at most ten times as long."""

import itertools
import json
import os
import urllib.request
from collections.abc import Callable
from datetime import date, timedelta
from pathlib import Path

import windlass
from timing import Step, compare, measure_all, scaled, sh

GROWTH = 10


def sizes(usual: int) -> tuple[int, int]:
    return scaled(usual), GROWTH * scaled(usual)


def grow(work: str, usual: int, step: Callable[[int], Step | str], before: str = "") -> None:
    """`step` returns what is timed for a size, which replaces the `{}` in `work`."""
    small, large = sizes(usual)
    compare(work.format(large), step(large), f"{small}", step(small), 1 / GROWTH, before)


def rest(path: str, body: object = None) -> bytes:
    node = os.environ["WINDLASS_NODE"].removeprefix("http://")
    headers = {"Authorization": f"Bearer {os.environ['WINDLASS_TOKEN']}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(urllib.request.Request(f"http://{node}/v1/{path}", data, headers)) as answer:
        return answer.read()


def many_runs() -> None:
    for size in sizes(500):
        sh(f"seq {size} | xargs -P 4 -I N windlass run -d --hold --name many-{size} -- true > ids-{size}")

    def command(words: str) -> Callable[[int], str]:
        return lambda size: f"xargs windlass {words} < ids-{size}"

    def for_all(words: str) -> str:
        return f"cat ids-* | xargs windlass {words}"

    def set_priority(size: int) -> Step:
        ids = Path(f"ids-{size}").read_text().split()
        return lambda: rest("runs/-/priority", {"ids": ids, "priority": 1})

    grow("`timeout` of {} runs", 500, command("timeout 1h"))
    grow("`POST /v1/runs/-/priority` for {} runs", 500, set_priority)
    with windlass.Client() as client:
        grow("`Client.runs()` of {} runs", 500, lambda size: lambda: list(client.runs(name=f"many-{size}")))
    sh(for_all("cancel"))

    # An owner can keep 1,000 runs.
    def keep(size: int) -> str:
        return f"head -n {size} ids-{sizes(500)[1]} | xargs windlass keep"

    grow("`keep` of {} ended runs", 100, keep, keep(sizes(100)[1]) + " --undo")


def pipeline() -> None:
    def register(size: int) -> str:
        Path(f"jobs-{size}").mkdir()
        for number in range(size):
            waits = f", wait_for: [job-{(number - 1) // 3}]" if number else ""
            text = f'name: job-{number}\nschedule: {{cron: "0 2 * * *", period: yesterday{waits}}}\n'
            Path(f"jobs-{size}/{number}.yaml").write_text(text + "tasks: [{command: [/bin/true]}]\n")
        # Another value each time, so that each job gets a new version.
        return f"windlass apply jobs-{size} --namespace of-{size} --env ROUND=$(date +%N)"

    def schedule(verb: str, size: int, days: int, flags: str) -> Step:
        # Each round takes days that no earlier one has had.
        ends = (date.today() - timedelta(ago) for ago in itertools.count(2, days))

        def call() -> None:
            end = next(ends)
            period = f"{end - timedelta(days - 1)}..{end}"
            sh(f"windlass schedule {verb} of-{size}/job-0 --period {period} --downstream {flags}")

        return call

    grow("`apply --namespace` of {} jobs", 30, register)
    work = "`schedule backfill --downstream --dry-run` of a month in {} jobs"
    grow(work, 30, lambda size: schedule("backfill", size, 30, "--dry-run"))
    work = "`schedule mark --downstream` of a week in {} jobs"
    grow(work, 30, lambda size: schedule("mark", size, 7, "--reason closed"))
    grow("`GET /v1/pipeline` of {} jobs", 30, lambda size: lambda: rest(f"pipeline?job=of-{size}/job-0"))


def crontab() -> None:
    def import_lines(size: int) -> str:
        Path(f"cron-{size}").mkdir()
        for number in range(size):
            Path(f"cron-{size}/of-{size}-{number}").write_text(f"0 3 1 1 * root /bin/echo {size} {number}\n")
        # Another prefix each time, so that all jobs are new.
        return f"windlass import crontab --system --on wide-1 --prefix r$(date +%N) cron-{size}"

    grow("`import crontab` of a directory with {} files", 50, import_lines)


def changed_files() -> None:
    Path("input").write_text("some")
    script = "seq {} | sed s/^/$$/ | split -a 5 -d -l 1"
    grow(
        "`run --upload` of a task that writes {} files",
        900,
        lambda size: f"windlass run --upload input -- sh -c '{script.format(size)}'",
    )


def results_and_reruns() -> None:
    script = 'echo "{\\"loss\\": 0.$$}" > $WINDLASS_RESULT; test $WINDLASS_INDEX != 1'
    runs = {size: sh(f"windlass run -d --array 1-{size} -- sh -c '{script}'") for size in sizes(2_000)}
    sh(f"windlass wait {' '.join(runs.values())} || true")

    def table(size: int) -> Step:
        return lambda: rest(f"runs/{runs[size]}/results?sort=loss")

    grow("`GET /v1/runs/ID/results`, sorted, of {} elements", 2_000, table)
    grow(
        "`rerun --failed --wait` of one in {} elements",
        2_000,
        lambda size: f"windlass rerun --failed --wait {runs[size]} || test $? = 1",
    )


def masked_output() -> None:
    sh("printf tok-4f9a2c | windlass secret set masked")
    grow(
        "`run` of a task that prints a secret {} times",
        100_000,
        lambda size: f"windlass run --secret TOKEN=masked -- sh -c 'yes $TOKEN | head -n {size}' 2>&1",
    )


if __name__ == "__main__":
    measure_all(many_runs, pipeline, crontab, changed_files, results_and_reruns, masked_output)

"""Submits and registers jobs."""

import functools
import getpass
import json
import os
import urllib.parse
import uuid
import warnings
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, NoReturn

from . import jobs, listing, named_files
from .run import Run
from .target import StrPath, Target
from .transport import Request, Transport


class Client:
    """A connection to a cluster. It is thread-safe.

    Without arguments it finds the node and the token in the same way as the command line. If a node
    stops responding, it retries with all nodes for `patience` seconds.
    """

    def __init__(
        self,
        node: str | None = None,
        *,
        token: str | None = None,
        token_file: StrPath | None = None,
        ca: StrPath | None = None,
        patience: float = 30.0,
    ) -> None:
        self._transport = Transport(Target(node, token, token_file, ca), patience)

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the connections. Runs go on."""
        self._transport.close()

    def submit(
        self,
        job: Sequence[StrPath] | Mapping[str, Any],
        *,
        idempotency_key: str | None = None,
        **options: Any,
    ) -> Run:
        """Runs a command, or a job in the schema of job files.

        The options of a command are the fields of a task, such as `array`, `matrix`, `files`, `artifacts`,
        `env`, `retries` and `timeout`, and also `cpus`, `memory`, `gpus`, `image`, `name` and `labels`.
        """
        if isinstance(job, Mapping) and options:
            raise TypeError(f"options are for a command; write {', '.join(options)} into the job")
        whole = job if isinstance(job, Mapping) else jobs.of_command(job, options)
        # JSON is YAML, and under that type the node takes all short forms of job files.
        headers = {"content-type": "application/yaml", **_key(idempotency_key)}
        prepared = self._prepare(whole)
        jobs.pass_on_umask(prepared)
        if not isinstance(job, Mapping) and not options.get("cwd"):
            headers |= named_files.headers(prepared["tasks"][0])
        return self._submitted(self._transport.post("/runs", prepared, headers))

    def apply(self, job: Mapping[str, Any], *, owner: str | None = None) -> int:
        """Registers a job with its schedules, and returns its version.

        To replace the job of another owner, an operator has to name that `owner`.
        """
        applied = self._transport.post("/jobs", self._prepare(job), actor=self._actor, owner=owner)
        return int(applied["jobs"][0]["version"])

    def start(
        self,
        name: str,
        params: Mapping[str, object] | None = None,
        *,
        on: str | Sequence[str] | None = None,
        idempotency_key: str | None = None,
    ) -> Run:
        """Runs a registered job, with `on` only on these of its nodes."""
        path = f"/jobs/{urllib.parse.quote(name, safe='')}/runs"
        body: dict[str, object] = {"params": dict(params or {}), "actor": self._actor}
        if on is not None:
            if not on:
                raise ValueError("`on` names no node; leave it out to run on all nodes of the job")
            body["nodes"] = [on] if isinstance(on, str) else list(on)
        return self._submitted(self._transport.post(path, body, _key(idempotency_key)))

    def run(self, run: int | str) -> Run:
        """The run with this number, or the latest with this name that is yours or the registered job's."""
        path = f"/runs/{urllib.parse.quote(str(run), safe='')}"
        # Only the token of a data directory needs the owner. Headers are sent as Latin-1, and read as UTF-8.
        headers = {"windlass-owner": _login().encode(errors="replace").decode("latin-1")}
        found = self._transport.call(Request("GET", path, {"purpose": "depend"}, headers), json.load)
        return Run(self._transport, found["run"]["run"], self._actor)

    def runs(
        self,
        *,
        all: bool = False,
        state: str | Sequence[str] | None = None,
        name: str | None = None,
        owner: str | None = None,
        labels: Mapping[str, str] | None = None,
        since: datetime | timedelta | None = None,
        until: datetime | timedelta | None = None,
        exit_code: int | None = None,
        limit: int | None = None,
    ) -> Iterator[listing.RunSummary]:
        """Yields the runs that match all filters, latest first, as `windlass ps` lists them.

        Runs that have ended are included with `all`, a final `state`, `since`, `until` or `exit_code`.
        `since` selects runs that had not ended before that time, and `until` those submitted before it;
        a `timedelta` means that long ago. For your own runs, pass `owner=client.owner`.
        """
        # The node would take an empty value for no filter at all.
        for what, value in {"state": state, "name": name, "owner": owner}.items():
            if value is not None and not value:
                raise ValueError(f"`{what}` is empty; leave it out to select all runs")
        if limit is not None and limit < 0:
            raise ValueError("`limit` must not be negative")

        query = {
            "all": "true" if all else None,
            "state": state,
            "name": name,
            "owner": owner,
            "label": [f"{key}={value}" for key, value in (labels or {}).items()],
            "since": listing.instant(since),
            "until": listing.instant(until),
            "exit_code": exit_code,
        }
        return listing.summaries(self._transport, query, limit)

    def ticks(
        self,
        schedule: str,
        first: str | None = None,
        last: str | None = None,
        *,
        by_period: bool = False,
        limit: int = 100,
    ) -> list[dict[str, Any]]:
        """The latest ticks of a schedule with their states, latest first.

        `first` and `last` are dates or times in the zone of the schedule, such as "2026-12-24".
        With `by_period` they name the time that the ticks cover.
        """
        query = {"from": first, "to": last, "by_period": "true" if by_period else None, "limit": limit}
        return list(self._transport.get(f"{_schedule_path(schedule)}/states", **query)["ticks"])

    def backfill(
        self, schedule: str, first: str | None = None, last: str | None = None, **options: Any
    ) -> dict[str, Any]:
        """Runs past ticks, and returns which.

        The options are the flags of `windlass schedule backfill`, such as `unfinished`, `downstream`,
        `parallel` and `dry_run`, and `params` as a dictionary. With `by_period`, `first` and `last`
        name the time that the ticks cover.
        """
        body = {"from": first, "to": last, "local": True, "actor": self._actor, **options}
        return dict(self._transport.post(f"{_schedule_path(schedule)}/backfill", body))

    def mark(
        self,
        schedule: str,
        first: str,
        last: str | None = None,
        *,
        reason: str,
        by_period: bool = False,
        downstream: bool = False,
    ) -> list[dict[str, Any]]:
        """Marks ticks as done without running them, and returns those that had not succeeded."""
        which = {"from": first, "to": last, "by_period": by_period, "downstream": downstream}
        body = {**which, "reason": reason, "actor": self._actor}
        return list(self._transport.post(f"{_schedule_path(schedule)}/mark", body)["ticks"])

    @property
    def map(self) -> NoReturn:
        """Answers those who know the `Client` of Dask."""
        raise AttributeError("a `Client` runs commands; for functions, use `windlass.Executor().map(…)`")

    @property
    def owner(self) -> str:
        """The owner of the runs that this client submits."""
        return self._owner_of_token or _login()

    @functools.cached_property
    def _owner_of_token(self) -> str | None:
        """None for the token of a data directory, whose holder says who it is."""
        owner: str | None = self._transport.get("/cluster")["owner"]
        return owner

    @property
    def _actor(self) -> str | None:
        return None if self._owner_of_token else f"user:{_login()}"

    def _plan(self, job: Mapping[str, Any]) -> None:
        """Raises what a submission of the job would, for its fields."""
        self._transport.post("/plan", job, {"content-type": "application/yaml"})

    def _prepare(self, job: Mapping[str, Any]) -> jobs.Job:
        own = {} if self._owner_of_token else {"owner": _login()}
        return {**own, **jobs.prepare(self._transport, job)}

    def _submitted(self, answer: Mapping[str, Any]) -> Run:
        for warning in answer.get("warnings", []):
            warnings.warn(warning, stacklevel=3)
        return Run(self._transport, answer["run"], self._actor, is_new=True)


def _schedule_path(schedule: str) -> str:
    return f"/schedules/{urllib.parse.quote(schedule, safe='')}"


def _key(given: str | None) -> dict[str, str]:
    return {"idempotency-key": given or str(uuid.uuid4())}


def _login() -> str:
    try:
        return getpass.getuser()
    except (ImportError, KeyError, OSError):
        return str(os.getuid()) if hasattr(os, "getuid") else "unknown"

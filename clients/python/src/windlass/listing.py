"""Lists of runs: their filters, and the pages behind the iterator."""

import warnings
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import Any

from .transport import Transport

#: Most callers want only the latest runs, so the first page is small.
FIRST_PAGE_RUNS = 100
PAGE_RUNS_MAX = 1000


@dataclass(frozen=True)
class RunSummary:
    """A run as it was when it was listed. `client.run(summary.id)` follows or changes it."""

    id: int
    name: str | None
    owner: str | None
    state: str
    labels: dict[str, str]
    #: The number of elements in each state that occurs.
    counts: dict[str, int]
    command: str
    submitted_at: datetime | None
    started_at: datetime | None
    ended_at: datetime | None
    #: None until the run has ended.
    exit_code: int | None
    #: All that `windlass ps --json` says about it.
    json: dict[str, Any] = field(repr=False)


def summaries(transport: Transport, query: Mapping[str, object], limit: int | None) -> Iterator[RunSummary]:
    """Yields the matching runs, and asks for a page only when the previous one is used up."""
    cursor = None
    page_runs = FIRST_PAGE_RUNS
    left = limit
    while left != 0:
        page = transport.get("/runs", **query, cursor=cursor, limit=min(page_runs, left or page_runs))
        if damaged := page.get("damaged"):
            warnings.warn(
                f"history is damaged: {damaged} of the runs that may match are missing", stacklevel=2
            )
        yield from map(_summary, page["runs"])

        # A page may be short or empty although others follow.
        cursor = page["next_cursor"]
        if cursor is None:
            return
        if left is not None:
            left -= len(page["runs"])
        page_runs = PAGE_RUNS_MAX


def instant(when: datetime | timedelta | None) -> str | None:
    """A time as the node takes it. A `timedelta` is that long ago, and a time without a zone is local."""
    if when is None:
        return None
    if isinstance(when, timedelta):
        when = datetime.now(timezone.utc) - when
    if not isinstance(when, datetime):
        raise TypeError(f"{when!r} is not a time; give a datetime, or a timedelta for how long ago")
    return when.astimezone(timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def _summary(run: dict[str, Any]) -> RunSummary:
    return RunSummary(
        id=run["run"],
        name=run["name"],
        owner=run["owner"],
        state=run["state"],
        labels=run["labels"],
        counts=run["counts"],
        command=run["command"],
        submitted_at=_time(run["submitted_at"]),
        started_at=_time(run["started_at"]),
        ended_at=_time(run["ended_at"]),
        exit_code=run["exit_code"],
        json=run,
    )


def _time(text: str | None) -> datetime | None:
    # Python 3.10 does not read the `Z`.
    return datetime.fromisoformat(text.replace("Z", "+00:00")) if text else None

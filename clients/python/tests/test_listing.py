"""Lists of runs."""

from datetime import datetime, timedelta, timezone

import pytest

from windlass import Refused, listing


def ids(runs):
    return [run.id for run in runs]


def held(client, name):
    return client.submit({"name": name, "hold": True, "tasks": [{"command": ["true"]}]}).id


def test_the_filters_are_those_of_ps(client):
    good = client.submit(["true"], name="sorted", labels={"team": "a b"})
    bad = client.submit(["sh", "-c", "exit 3"], name="sorted", labels={"team": "c"})
    good.wait(), bad.wait()
    waiting = held(client, "sorted")

    def found(**filters):
        return ids(client.runs(name="sorted", **filters))

    assert found() == [waiting]
    assert found(all=True) == found(all=True, owner=client.owner) == [waiting, bad.id, good.id]
    assert found(all=True, owner="nobody") == []
    assert found(state="failed") == found(exit_code=3) == [bad.id]
    assert found(state=["failed", "succeeded"]) == [bad.id, good.id]
    assert found(exit_code=0) == found(all=True, labels={"team": "a b"}) == [good.id]
    assert found(since=timedelta(hours=1)) == [waiting, bad.id, good.id]
    assert found(until=timedelta(hours=1)) == []
    far_east = timezone(timedelta(hours=12))
    assert found(until=datetime.now(far_east) - timedelta(hours=1)) == []

    (run,) = client.runs(name="sorted", state="failed")
    assert (run.state, run.exit_code, run.counts, run.labels) == ("failed", 3, {"failed": 1}, {"team": "c"})
    assert run.json == client.run(run.id).status()
    assert abs(datetime.now(timezone.utc) - run.ended_at) < timedelta(hours=1)


def test_pages_are_fetched_only_as_they_are_needed(client, monkeypatch):
    latest_first = [held(client, "paged") for _ in range(6)][::-1]
    monkeypatch.setattr(listing, "FIRST_PAGE_RUNS", 1)
    monkeypatch.setattr(listing, "PAGE_RUNS_MAX", 3)
    limits = []
    get = client._transport.get

    def counted(path, **query):
        if path == "/runs":
            limits.append(query["limit"])
        return get(path, **query)

    monkeypatch.setattr(client._transport, "get", counted)
    runs = client.runs(name="paged")
    assert (next(runs).id, limits) == (latest_first[0], [1])
    assert (ids(runs), limits) == (latest_first[1:], [1, 3, 3])

    limits.clear()
    assert (ids(client.runs(name="paged", limit=5)), limits) == (latest_first[:5], [1, 3, 1])
    assert ids(client.runs(limit=0)) == []


def test_a_bad_filter_is_an_error(client):
    for filters in [{"name": ""}, {"owner": ""}, {"state": []}, {"limit": -1}]:
        with pytest.raises(ValueError):
            client.runs(**filters)
    with pytest.raises(TypeError, match="timedelta"):
        client.runs(since="2h")
    with pytest.raises(Refused, match="`done` is not a state"):
        next(client.runs(state="done"))

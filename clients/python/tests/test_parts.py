"""Decisions that need no node."""

import contextlib
import math
import types
from unittest import mock

import pytest

from windlass.remote import serve


@pytest.mark.parametrize(
    ("is_busy", "knocks", "survives"), [(True, True, True), (True, False, False), (False, True, False)]
)
def test_a_worker_that_rarely_gets_the_gil_lives_while_its_client_tries_to_connect(
    monkeypatch, is_busy, knocks, survives
):
    turns = []

    def sleep(_):
        """Each turn comes 100 s late, and no greeting ever completes."""
        turns.append(100)
        if knocks and len(turns) % 5 == 0 and len(turns) < 100:
            with contextlib.suppress(StopIteration):
                server._accept(mock.Mock(accept=mock.Mock(side_effect=[(mock.Mock(), None)])))

    for module in ("os", "socket", "threading"):
        monkeypatch.setattr(serve, module, mock.MagicMock())
    monkeypatch.setattr(serve, "time", types.SimpleNamespace(monotonic=lambda: sum(turns), sleep=sleep))
    server = serve._Server(b"key", 0, alone_seconds=60)
    server._busy_until = math.inf if is_busy else 0
    server.end_when_alone()
    assert (len(turns) > 100) == survives

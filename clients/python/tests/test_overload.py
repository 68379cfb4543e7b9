"""A node that has too many requests."""

import contextlib
import http.server
import json
import math
import threading
import time

import pytest

from windlass import Refused, Run, transport
from windlass.target import Target


@contextlib.contextmanager
def refusing(times, patience):
    statuses = [429] * times

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(statuses.pop() if statuses else 200)
            self.send_header("retry-after", "5")
            self.send_header("windlass-not-admitted", "true")
            self.end_headers()
            self.wfile.write(b'{"members": []}')

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield transport.Transport(Target(f"http://127.0.0.1:{server.server_port}", "x", None, None), patience)
        server.shutdown()


@pytest.mark.parametrize(("deadline", "patience"), [(None, 30), (math.inf, 1)])
def test_a_request_is_repeated_after_the_delay_that_the_node_asks_for(monkeypatch, deadline, patience):
    pauses = []
    monkeypatch.setattr(transport.time, "sleep", pauses.append)
    with refusing(2, patience) as node:
        node.call(transport.Request("GET", "/runs", turn_deadline=deadline), json.load)
    assert sum(5 <= pause <= 7.5 for pause in pauses) == 2


def test_a_delay_beyond_the_patience_raises_the_refusal():
    with refusing(1, patience=1) as node, pytest.raises(Refused):
        node.get("/runs")


def test_a_refused_wait_lasts_until_its_timeout():
    begun = time.monotonic()
    with refusing(1, patience=30) as node, pytest.raises(TimeoutError, match="overloaded"):
        Run(node, 1, None).wait(0.3)
    assert time.monotonic() - begun >= 0.3

"""Receives OTLP logs with OpenTelemetry's own messages, and appends each record to `received` as JSON."""

import json
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest


def plain(value):
    found = getattr(value, value.WhichOneof("value"))
    return list(found) if isinstance(found, bytes) else found


class Collector(BaseHTTPRequestHandler):
    is_busy = True

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        expected = ("/v1/logs", "application/x-protobuf", "Bearer hidden")
        if (self.path, self.headers["content-type"], self.headers["authorization"]) != expected:
            return self.answer(401)
        if Collector.is_busy:
            Collector.is_busy = False
            return self.answer(503)
        with open("received", "a") as received:
            for logs in ExportLogsServiceRequest.FromString(body).resource_logs:
                for record in logs.scope_logs[0].log_records:
                    attributes = [*logs.resource.attributes, *record.attributes]
                    fields = {one.key: plain(one.value) for one in attributes}
                    fields.update(body=plain(record.body), time=record.time_unix_nano)
                    print(json.dumps(fields), file=received)
        self.answer(200)

    def answer(self, status):
        self.send_response(status)
        self.send_header("content-length", "0")
        self.end_headers()


class Server(HTTPServer):
    def server_bind(self):
        # `HTTPServer` would look up the name of the address.
        super(HTTPServer, self).server_bind()


Server((sys.argv[1], int(sys.argv[2])), Collector).serve_forever()

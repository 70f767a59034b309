"""A server that stands for the receivers of notifications."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from nodes import eventually

ALLOW = 'tools.http.allow = ["127.0.0.1"]\n'


@dataclass
class Received:
    path: str
    headers: dict[str, str]
    body: bytes

    @property
    def json(self) -> Any:
        return json.loads(self.body)


class Receivers(ThreadingHTTPServer):
    """Keeps all requests. A path responds with its next status in `statuses`, or 200; a refusal echoes the request."""

    request_queue_size = 256

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.received: list[Received] = []
        self.statuses: dict[str, list[int]] = {}

    def at(self, path: str, count: int = 0) -> list[Received]:
        """The requests to a path, once there are so many."""

        def found() -> list[Received]:
            return [one for one in self.received if one.path == path]

        eventually(lambda: len(found()) >= count, found)
        return found()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        assert isinstance(self.server, Receivers)
        length = int(self.headers["content-length"])
        # The sender may be killed at any point.
        with suppress(ConnectionError):
            if len(body := self.rfile.read(length)) < length:
                return
            status = (self.server.statuses.get(self.path) or [200]).pop(0)
            headers = {name.lower(): value for name, value in self.headers.items()}
            self.server.received.append(Received(self.path, headers, body))
            self.send_response(status)
            self.send_header("location", f"{self.server.url}/elsewhere")
            self.end_headers()
            if status >= 400:
                self.wfile.write(json.dumps(json.loads(body).get("data", {}).get("link")).encode())

    def log_message(self, format: str, *args: Any) -> None:
        pass


@contextmanager
def receivers() -> Iterator[Receivers]:
    with Receivers() as server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()

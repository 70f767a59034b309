"""An HTTP server in the background, whose responses a function makes."""

import json
import threading
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, cast


@dataclass
class Request:
    """A whole request. The names of its headers are in lower case."""

    method: str
    path: str
    headers: dict[str, str]
    body: bytes

    @cached_property
    def json(self) -> Any:
        """The parsed body, or None if it is empty."""
        return json.loads(self.body or "null")


@dataclass
class Response:
    """A response, whose headers have names in lower case.

    A body in pieces is sent as they come, in chunks if `transfer-encoding` says so.
    """

    status: int = 200
    body: bytes | Iterable[bytes] = b""
    headers: Mapping[str, str] = field(default_factory=dict[str, str])

    @staticmethod
    def json(value: object, status: int = 200, headers: Mapping[str, str] | None = None) -> "Response":
        return Response(status, json.dumps(value).encode(), {"content-type": "application/json", **(headers or {})})


class Server(ThreadingHTTPServer):
    """Serves at `url` from the start, and keeps all `requests`. To hang up, `respond` raises `ConnectionError`.

    With `for_load`, it keeps its connections open, and keeps no requests.
    """

    request_queue_size = 4096

    def __init__(self, respond: Callable[[Request], Response], *, for_load: bool = False, port: int = 0) -> None:
        super().__init__(("127.0.0.1", port), _Handler)
        self.responder, self.for_load = respond, for_load
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.requests: list[Request] = []
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def server_close(self) -> None:
        self.shutdown()
        super().server_close()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # A node hangs up when it is killed, and when a run is cancelled.
        with suppress(ConnectionError):
            super().handle()

    def log_message(self, format: str, *args: Any) -> None:
        pass

    def do_POST(self) -> None:
        server = cast(Server, self.server)
        length = int(self.headers.get("content-length", 0))
        if len(body := self.rfile.read(length)) < length:
            raise ConnectionAbortedError
        request = Request(self.command, self.path, {name.lower(): value for name, value in self.headers.items()}, body)
        if not server.for_load:
            server.requests.append(request)
        response = server.responder(request)
        has_length = isinstance(response.body, bytes) or "content-length" in response.headers
        self.close_connection |= not (server.for_load and has_length)
        self._send(response)

    do_GET = do_PUT = do_PATCH = do_DELETE = do_POST

    def _send(self, response: Response) -> None:
        if isinstance(response.body, bytes):
            headers = {"content-length": str(len(response.body)), **response.headers}
            self.wfile.write(self._head(response.status, headers) + response.body)
            return
        self.wfile.write(self._head(response.status, response.headers))
        is_chunked = "transfer-encoding" in response.headers
        for piece in filter(None, response.body):
            self.wfile.write(b"%x\r\n%b\r\n" % (len(piece), piece) if is_chunked else piece)
        if is_chunked:
            self.wfile.write(b"0\r\n\r\n")

    def _head(self, status: int, headers: Mapping[str, str]) -> bytes:
        reason = self.responses.get(status, ["Unknown"])[0]
        lines = [f"HTTP/1.1 {status} {reason}", *(f"{name}: {value}" for name, value in headers.items())]
        if self.close_connection:
            lines.append("connection: close")
        return "\r\n".join([*lines, "", ""]).encode()

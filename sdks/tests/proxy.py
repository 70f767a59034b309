"""A proxy between a worker and its server that records, changes and drops what passes."""

import http.client
import json
import select
import socket
import threading
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from kit import Response


@dataclass
class Exchange:
    """A successful `POST /work`; `size` is the request's, in bytes."""

    request: dict[str, Any]
    response: dict[str, Any]
    size: int


class Proxy(ThreadingHTTPServer):
    """Forwards requests. It replaces `nodes` in responses, so that a worker finds no way around it."""

    def __init__(self, target: str) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.target = target.removeprefix("http://")
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.nodes: list[str] = []
        self.exchanges: list[Exchange] = []
        self.changed = threading.Condition()
        self.drops: Callable[[Exchange], bool] = lambda _: False
        """Decides whether the connection is closed in place of a response."""
        self.refuses: Callable[[dict[str, Any]], bool] = lambda _: False
        """Decides whether the connection is closed before a request is forwarded."""
        self.answers: Callable[[str, bytes], Response | bytes | None] = lambda _, __: None
        """Gets method with path, and body, of any request, and may answer it in the server's place, also in bytes."""
        self.edits: Callable[[str, bytes], bytes] = lambda _, body: body
        """Gets method with path, and body, of any request, and returns the body that is forwarded."""
        self.rewrites: Callable[[int, Mapping[str, str], bytes], list[bytes]] | None = None
        """Turns status, headers and body of a response into the pieces that are sent for it."""
        self.request_headers: set[tuple[str, str]] = set()
        self.before_entries: Callable[[list[dict[str, Any]]], None] = lambda _: None
        """Sees the entries of a `POST /work/calls` before they are forwarded."""
        self.after_entries: Callable[[list[dict[str, Any]], list[dict[str, Any]]], None] = lambda _, __: None
        """Gets them with their answers, which it may change, or drop by raising `ConnectionAbortedError`."""
        self.connected = threading.Event()
        """While this is clear, nothing passes and nothing is closed, as on a cut network."""
        self.connected.set()
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def server_close(self) -> None:
        self.shutdown()
        self.connected.set()
        super().server_close()

    def drop_first(self, matches: Callable[[Exchange], object]) -> None:
        """Drops the response of the first exchange that matches."""
        self.drops = lambda exchange: exchange is next(filter(matches, self.exchanges), None)

    def expect(self, matches: Callable[[Exchange], object], count: int = 1) -> list[Exchange]:
        """Waits until so many exchanges match, and returns them."""
        with self.changed:
            self.changed.wait_for(lambda: len(list(filter(matches, self.exchanges))) >= count)
            return list(filter(matches, self.exchanges))


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    connection: socket.socket

    def handle(self) -> None:
        with suppress(OSError, http.client.HTTPException):
            super().handle()

    def log_message(self, format: str, *args: Any) -> None:
        pass

    def forward(self) -> None:
        proxy = self.server
        assert isinstance(proxy, Proxy)
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        proxy.request_headers.update((name.lower(), value) for name, value in self.headers.items())
        route = f"{self.command} {self.path.removeprefix('/api/v1')}"
        if (edited := proxy.edits(route, body)) != body:
            body = edited
            self.headers.replace_header("content-length", str(len(body)))
        page = proxy.answers(route, body)
        if isinstance(page, bytes):
            return self.write_and_close([page])
        if page:
            assert isinstance(page.body, bytes)
            return self.respond(page.status, page.body, page.headers)
        is_work = self.path.endswith("/work")
        if is_work and proxy.refuses(json.loads(body)):
            raise ConnectionAbortedError
        has_entries = self.path.endswith("/work/calls")
        if has_entries:
            proxy.before_entries(json.loads(body)["entries"])
        status, data, headers = self.ask_server(proxy, body)
        if has_entries and status == 200:
            response = json.loads(data)
            proxy.after_entries(json.loads(body)["entries"], response["entries"])
            data = json.dumps(response).encode()
        if is_work and status == 200:
            exchange = Exchange(json.loads(body), json.loads(data), len(body))
            with proxy.changed:
                proxy.exchanges.append(exchange)
                proxy.changed.notify_all()
                if proxy.drops(exchange):
                    raise ConnectionAbortedError
            data = json.dumps({**exchange.response, "nodes": proxy.nodes}).encode()
        if proxy.rewrites:
            return self.write_and_close(proxy.rewrites(status, headers, data))
        self.respond(status, data, headers)

    def write_and_close(self, pieces: list[bytes]) -> None:
        self.wfile.writelines(pieces)
        self.close_connection = True

    def respond(self, status: int, data: bytes, headers: Mapping[str, str]) -> None:
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.send_header("content-length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def ask_server(self, proxy: Proxy, body: bytes) -> tuple[int, bytes, dict[str, str]]:
        proxy.connected.wait()
        with closing(http.client.HTTPConnection(proxy.target)) as upstream:
            upstream.request(self.command, self.path, body, dict(self.headers))
            readable, _, _ = select.select([upstream.sock, self.connection], [], [])
            proxy.connected.wait()
            # Like real proxies, it abandons a request whose client has gone.
            if self.connection in readable:
                raise ConnectionAbortedError
            response = upstream.getresponse()
            passed = ("x-", "content-type", "content-disposition")
            headers = {name: value for name, value in response.getheaders() if name.startswith(passed)}
            return response.status, response.read(), headers

    do_GET = do_POST = do_PUT = forward

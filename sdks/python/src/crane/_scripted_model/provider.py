"""The HTTP server that a test's node asks in place of all providers, and the failures that it keeps for the test."""

import json
import re
import socketserver
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler
from urllib.parse import unquote, urlsplit

from .._support.detached import start_thread
from . import side_routes, writing
from .reading import Json, Wire, read
from .script import Script
from .terms import ProviderError

_WIRES: dict[str, Wire] = {
    "completions": "chat",
    "responses": "responses",
    "messages": "anthropic",
    "generateContent": "gemini",
    "streamGenerateContent": "gemini",
    "interactions": "interactions",
}
"""By the last word of the path."""
_STOP_SECONDS = 0.02

_Response = tuple[int, Json | list[Json] | str]
"""A status, and JSON or a stream."""


class Provider:
    """Answers from its `script` on loopback, at `url`, until it is closed."""

    def __init__(self, script: Script) -> None:
        self.script = script
        self._failures: list[BaseException] = []
        self._server = _Server(self._respond)
        self.url = f"http://127.0.0.1:{self._server.server_address[1]}/v1"
        start_thread("crane-model", self._server.serve_forever, _STOP_SECONDS)

    def fail(self, error: BaseException) -> None:
        """Keeps an error for the test, since the program may catch what it gets in its place."""
        self._failures.append(error)

    def raise_failure(self) -> None:
        """Raises the first error since the last call. The others are mostly its consequences."""
        failures, self._failures = self._failures, []
        if failures:
            raise failures[0]

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()

    def _respond(self, target: str, header: Callable[[str], str], data: bytes) -> _Response:
        url = urlsplit(target)
        *_, before, route = re.split("[/:]", unquote(url.path))
        wire = _WIRES.get(route)
        try:
            body: Json = json.loads(data)
            if not wire:
                if response := side_routes.respond(route, body):
                    return 200, response
                raise AssertionError(f"server.model cannot answer a request to {url.path}; stub the step that makes it")
            model = header("x-crane-model") or (before if wire == "gemini" else body.get("model", ""))
            asked = read(wire, model, body)
            asked.request.run_id, asked.request.step = header("x-crane-run"), header("x-crane-step")
            reply = self.script.respond(asked)
        # What `pytest.fail` raises is no `Exception`.
        except BaseException as error:
            self.fail(error)
            # The node reads words such as "rate limit" in an error, so the details go only to the test.
            return 400, writing.error(wire, 400, "server.model has no answer; the test raises the reason")
        if isinstance(reply, ProviderError):
            return reply.status, writing.error(wire, reply.status, reply.message)
        if body.get("stream") or "alt=sse" in url.query:
            return 200, writing.stream(wire, model, reply)
        whole = writing.whole(wire, model, reply)
        return 200, [whole] if route == "streamGenerateContent" else whole


class _Server(socketserver.ThreadingTCPServer):
    """Unlike `HTTPServer`, it does not look up the machine's name, which can take seconds."""

    daemon_threads = True
    request_queue_size = 1024

    def __init__(self, respond: Callable[[str, Callable[[str], str], bytes], _Response]) -> None:
        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                size = int(self.headers.get("content-length", 0))
                # The node may have been killed while it was sending.
                if len(data := self.rfile.read(size)) == size:
                    self._send(*respond(self.path, lambda name: unquote(self.headers.get(name, "")), data))

            def _send(self, status: int, content: object) -> None:
                is_stream = isinstance(content, str)
                data = (content if is_stream else json.dumps(content)).encode()
                self.send_response(status)
                self.send_header("content-type", "text/event-stream" if is_stream else "application/json")
                self.send_header("content-length", str(len(data)))
                self.send_header("connection", "close")
                if status >= 400:
                    # The clients of providers then try again at once, and not after seconds.
                    self.send_header("retry-after-ms", "1")
                self.end_headers()
                self.wfile.write(data)

            def handle(self) -> None:
                with suppress(ConnectionError):
                    super().handle()

            def log_message(self, format: str, *args: object) -> None:
                pass

        super().__init__(("127.0.0.1", 0), Handler)

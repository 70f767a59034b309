"""A model whose answers a test writes, and the runs that use it."""

import json
import threading
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

Request = dict[str, Any]
Answer = str | int | list[tuple[str, dict[str, Any]]]
"""A text, the status of a refusal, or calls of tools."""


class Model(ThreadingHTTPServer):
    """Speaks Chat Completions, and serves `downloads` by their paths. `config` is its entry for crane.toml."""

    def __init__(self, answer: Callable[[Request], Answer]) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.answer = answer
        self.requests: list[Request] = []
        self.downloads: dict[str, tuple[str, bytes]] = {}
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.config = f'[models.m]\nwire = "openai"\nurl = "{self.url}/v1"\nmodel = "m"\n'
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def server_close(self) -> None:
        self.shutdown()
        super().server_close()


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        assert isinstance(self.server, Model)
        self._respond(200, *self.server.downloads[self.path])

    def do_POST(self) -> None:
        assert isinstance(self.server, Model)
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.server.requests.append(request)
        answer = self.server.answer(request)
        if isinstance(answer, int):
            return self._respond(answer, "application/json", b'{"error": {"message": "refused"}}')
        choice: dict[str, Any] = {"delta": {"content": answer}, "finish_reason": "stop"}
        if isinstance(answer, list):
            calls = [
                {"index": index, "id": f"c{index}", "function": {"name": name, "arguments": json.dumps(arguments)}}
                for index, (name, arguments) in enumerate(answer)
            ]
            choice = {"delta": {"tool_calls": calls}, "finish_reason": "tool_calls"}
        chunk = json.dumps({"choices": [{"index": 0, **choice}]})
        self._respond(200, "text/event-stream", f"data: {chunk}\n\ndata: [DONE]\n\n".encode())

    def _respond(self, status: int, type: str, body: bytes) -> None:
        # The node hangs up when it is killed, or when the run is cancelled.
        with suppress(ConnectionError):
            self.wfile.write(f"HTTP/1.0 {status} -\r\ncontent-type: {type}\r\n\r\n".encode() + body)


def calls_once(*calls: tuple[str, dict[str, Any]]) -> Callable[[Request], Answer]:
    """A model that makes these calls, and then answers with their results."""
    return lambda request: " ".join(results(request)) or list(calls)


def results(request: Request) -> list[str]:
    """The results of tools in a request."""
    return [message["content"] for message in request["messages"] if message["role"] == "tool"]


def agent(**input: object) -> dict[str, Any]:
    """A plan whose only step is the agent `chat`."""
    return {"steps": [{"id": "chat", "tool": "agent", "input": {"prompt": "Help.", **input}}]}

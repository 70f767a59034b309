"""A provider that answers "said PROMPT" in two pieces, and keeps what it was asked."""

import json
import threading
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


class Model(ThreadingHTTPServer):
    """Speaks Chat Completions. It calls the first tool that it is offered; among several, once more without an id."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/v1"
        self.config = f'[models.m]\nwire = "openai"\nurl = "{self.url}"\nmodel = "m"\n'
        self.requests: list[dict[str, Any]] = []
        self.midway: Callable[[], object] = lambda: None
        """Called between the two pieces of an answer."""
        self.before_end: Callable[[Any], object] = lambda _: None
        """Called after that, with the prompt."""
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def server_close(self) -> None:
        self.shutdown()
        super().server_close()


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        model = self.server
        assert isinstance(model, Model)
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        model.requests.append(request | {"authorization": self.headers["authorization"]})
        last = request["messages"][-1]
        with suppress(OSError):
            self.wfile.write(b"HTTP/1.0 200 OK\r\ncontent-type: text/event-stream\r\n\r\n")
            if request.get("tools") and last["role"] != "tool":
                function = {"name": request["tools"][0]["function"]["name"], "arguments": "{}"}
                ids = ["call-1", ""][: len(request["tools"])]
                calls = [{"index": index, "id": id, "function": function} for index, id in enumerate(ids)]
                self.send({"tool_calls": calls}, "tool_calls")
            else:
                self.send({"content": "said "})
                model.midway()
                model.before_end(last["content"])
                self.send({"content": last["content"] if isinstance(last["content"], str) else "parts"}, "stop")
            self.wfile.write(b"data: [DONE]\n\n")

    def send(self, delta: object, end: str | None = None) -> None:
        chunk = {"choices": [{"index": 0, "delta": delta, "finish_reason": end}]}
        self.wfile.write(f"data: {json.dumps(chunk)}\n\n".encode())

    def log_message(self, format: str, *args: Any) -> None:
        pass

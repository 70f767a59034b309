"""A provider of all four wires that keeps each request. It calls the first tool once, and then answers."""

import json
import threading
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


@dataclass
class Request:
    path: str
    headers: dict[str, str]
    body: dict[str, Any]

    def answer(self) -> dict[str, Any]:
        """Returns a whole response. Its text repeats the credentials, as some errors of providers do."""
        text = " ".join(["done", *(value for name, value in self.headers.items() if "key" in name or "auth" in name)])
        turns = self.body.get("contents") or self.body.get("input") or self.body["messages"]
        calls = "tools" in self.body and sum(turn.get("role") != "system" for turn in turns) == 1
        call = {"name": "photo", "arguments": "{}"}
        if "contents" in self.body:
            part = {"functionCall": {"name": "photo"}} if calls else {"text": text}
            return {"candidates": [{"content": {"parts": [part]}, "finishReason": "STOP"}]}
        if "input" in self.body:
            item = {"type": "function_call", **call} if calls else {"type": "message", "content": [{"text": text}]}
            return {"output": [item]}
        if self.path.endswith("/messages"):
            block = {"type": "tool_use", "name": "photo"} if calls else {"type": "text", "text": text}
            return {"content": [block]}
        return {"choices": [{"message": {"tool_calls": [{"function": call}]} if calls else {"content": text}}]}


@dataclass
class Provider:
    url: str
    requests: list[Request]


@contextmanager
def provider() -> Generator[Provider, None, None]:
    requests: list[Request] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["content-length"])))
            request = Request(self.path, {name.lower(): value for name, value in self.headers.items()}, body)
            requests.append(request)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(request.answer()).encode())

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield Provider(f"http://127.0.0.1:{server.server_port}", requests)
        finally:
            server.shutdown()

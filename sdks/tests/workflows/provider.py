"""A model that repeats its prompt, after a call of the first tool that it is offered."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


class Provider(ThreadingHTTPServer):
    """Speaks Chat Completions. `config` is its entry for crane.toml."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.prompts: list[str] = []
        self.config = f'[models.m]\nwire = "openai"\nurl = "http://127.0.0.1:{self.server_port}/v1"\nmodel = "m"\n'
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def server_close(self) -> None:
        self.shutdown()
        super().server_close()


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        assert isinstance(self.server, Provider)
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        last = request["messages"][-1]
        self.server.prompts.append(last["content"])
        choice: dict[str, Any] = {"delta": {"content": f"said {last['content']}"}, "finish_reason": "stop"}
        if request.get("tools") and last["role"] != "tool":
            function = {"name": request["tools"][0]["function"]["name"], "arguments": '{"text": "by agent"}'}
            calls = [{"index": 0, "id": "c", "function": function}]
            choice = {"delta": {"tool_calls": calls}, "finish_reason": "tool_calls"}
        chunk = json.dumps({"choices": [{"index": 0, **choice}]})
        self.wfile.write(b"HTTP/1.0 200 OK\r\ncontent-type: text/event-stream\r\n\r\n")
        self.wfile.write(f"data: {chunk}\n\ndata: [DONE]\n\n".encode())

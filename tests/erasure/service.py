"""A server that stands for a model, for the services that steps call, and for the receivers of notifications."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

# Each answer has 1,000 tokens of input and 500 of output.
COST_OF_A_CALL = 0.002


class Service(ThreadingHTTPServer):
    """The model repeats the last message. A request with the word "refuse" gets 500, which quotes it."""

    request_queue_size = 256

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.requests: list[str] = []
        self.settings = f"""
            tools.http.allow = ["127.0.0.1"]
            models.parrot.wire = "openai"
            models.parrot.url = "{self.url}/v1"
            models.parrot.model = "parrot"
            models.parrot.price = {{ input = 1.0, output = 2.0 }}
        """

    def has_seen(self, text: str) -> bool:
        return any(text in request for request in self.requests)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        assert isinstance(self.server, Service)
        # An erasure aborts calls at any point.
        with suppress(ConnectionError, json.JSONDecodeError):
            body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
            self.server.requests.append(f"{self.path}\n{self.headers}{body}")
            if "refuse" in self.path + body:
                self.respond(500, "application/json", json.dumps({"error": {"message": f"{self.path} {body}"}}))
            elif self.path == "/v1/chat/completions":
                self.answer(json.loads(body))
            else:
                self.respond(200, "application/json", "{}")

    def answer(self, request: Any) -> None:
        last = request["messages"][-1]
        said: dict[str, Any] = {"role": "assistant", "content": f"said {last['content']}"}
        if request.get("tools") and last["role"] != "tool":
            # The message is the input for the first tool.
            function = {"name": request["tools"][0]["function"]["name"], "arguments": last["content"]}
            said = {"role": "assistant", "tool_calls": [{"index": 0, "id": "c", "function": function}]}
        reason = "tool_calls" if "tool_calls" in said else "stop"
        choice = {"index": 0, "delta" if request.get("stream") else "message": said, "finish_reason": reason}
        answer = json.dumps({"choices": [choice], "usage": {"prompt_tokens": 1000, "completion_tokens": 500}})
        if request.get("stream"):
            self.respond(200, "text/event-stream", f"data: {answer}\n\ndata: [DONE]\n\n")
        else:
            self.respond(200, "application/json", answer)

    def respond(self, status: int, content_type: str, body: str) -> None:
        self.send_response(status)
        self.send_header("content-type", content_type)
        self.send_header("content-length", str(len(body.encode())))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, format: str, *args: Any) -> None:
        pass


@contextmanager
def service() -> Iterator[Service]:
    with Service() as server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()

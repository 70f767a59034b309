"""A stand-in for OpenAI's API, so that the examples need no key: `python fake_model.py [PORT]`.

It speaks Chat Completions and Responses, without streaming. It looks up an order, refunds it, and repeats the result.
"""

import json
import sys
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

CALLS = [("get_order", '{"order": "A-17"}'), ("refund", '{"order": "A-17", "cents": 4200}')]


def chat_completion(request: dict[str, Any]) -> dict[str, Any]:
    results = [message["content"] for message in request["messages"] if message["role"] == "tool"]
    if len(results) < len(CALLS):
        name, arguments = CALLS[len(results)]
        call = {"id": uuid.uuid4().hex, "type": "function", "function": {"name": name, "arguments": arguments}}
        choice = {"message": {"role": "assistant", "tool_calls": [call]}, "finish_reason": "tool_calls"}
    else:
        choice = {"message": {"role": "assistant", "content": f"Result: {results[-1]}"}, "finish_reason": "stop"}
    usage = {"prompt_tokens": 100, "completion_tokens": 20, "total_tokens": 120}
    return {
        "object": "chat.completion",
        "created": int(time.time()),
        "choices": [choice | {"index": 0}],
        "usage": usage,
    }


def response(request: dict[str, Any]) -> dict[str, Any]:
    results = [item["output"] for item in request["input"] if item.get("type") == "function_call_output"]
    item: dict[str, Any] = {"id": uuid.uuid4().hex, "status": "completed"}
    if len(results) < len(CALLS):
        name, arguments = CALLS[len(results)]
        item |= {"type": "function_call", "call_id": uuid.uuid4().hex, "name": name, "arguments": arguments}
    else:
        text: dict[str, Any] = {"type": "output_text", "text": f"Result: {results[-1]}", "annotations": []}
        item |= {"type": "message", "role": "assistant", "content": [text]}
    usage: dict[str, Any] = {"input_tokens": 100, "output_tokens": 20, "total_tokens": 120}
    usage["input_tokens_details"] = {"cached_tokens": 0, "cache_write_tokens": 0}
    usage["output_tokens_details"] = {"reasoning_tokens": 0}
    return {
        "object": "response",
        "created_at": int(time.time()),
        "status": "completed",
        "output": [item],
        "usage": usage,
    }


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        answer = response(request) if self.path.endswith("/responses") else chat_completion(request)
        body = json.dumps({"id": uuid.uuid4().hex, "model": request["model"], **answer}).encode()
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1]) if sys.argv[1:] else 8000), Handler)
print(f"export OPENAI_API_KEY=fake OPENAI_BASE_URL=http://127.0.0.1:{server.server_port}/v1", end=" ")
print("OPENAI_AGENTS_DISABLE_TRACING=1", flush=True)
server.serve_forever()

"""A stand-in for OpenAI's API, so that the examples need no key: `python fake_model.py [PORT]`.

It speaks Chat Completions and Responses, also as streams. It looks up an order, refunds it, and repeats the result.
"""

import json
import re
import sys
import time
import uuid
from collections.abc import Iterator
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


def pieces(text: str) -> list[str]:
    return re.findall(r"\s*\S+", text)


def chat_chunks(answer: dict[str, Any]) -> Iterator[dict[str, Any]]:
    (choice,) = answer["choices"]
    deltas: list[dict[str, Any]] = [{"role": "assistant"}]
    deltas += [{"content": piece} for piece in pieces(choice["message"].get("content", ""))]
    deltas += [{"tool_calls": [call | {"index": 0}]} for call in choice["message"].get("tool_calls", [])]
    chunk = answer | {"object": "chat.completion.chunk", "usage": None}
    for delta in deltas:
        yield chunk | {"choices": [{"index": 0, "delta": delta, "finish_reason": None}]}
    yield chunk | {"choices": [{"index": 0, "delta": {}, "finish_reason": choice["finish_reason"]}]}
    yield chunk | {"choices": [], "usage": answer["usage"]}


def response_events(answer: dict[str, Any]) -> Iterator[tuple[str, dict[str, Any]]]:
    (item,) = answer["output"]
    place = {"item_id": item["id"], "output_index": 0}
    empty: dict[str, Any] = {"arguments": ""} if "arguments" in item else {"content": []}
    yield "created", {"response": answer | {"status": "in_progress", "output": [], "usage": None}}
    yield "output_item.added", {"output_index": 0, "item": item | empty | {"status": "in_progress"}}
    if "arguments" in item:
        yield "function_call_arguments.delta", place | {"delta": item["arguments"]}
        yield "function_call_arguments.done", place | {"name": item["name"], "arguments": item["arguments"]}
    for part in item.get("content", []):
        place |= {"content_index": 0}
        yield "content_part.added", place | {"part": part | {"text": ""}}
        for piece in pieces(part["text"]):
            yield "output_text.delta", {**place, "delta": piece, "logprobs": []}
        yield "output_text.done", {**place, "text": part["text"], "logprobs": []}
        yield "content_part.done", place | {"part": part}
    yield "output_item.done", {"output_index": 0, "item": item}
    yield "completed", {"response": answer}


def stream(answer: dict[str, Any]) -> Iterator[str]:
    if answer["object"] == "response":
        for number, (kind, event) in enumerate(response_events(answer)):
            data = json.dumps({"type": f"response.{kind}", "sequence_number": number, **event})
            yield f"event: response.{kind}\ndata: {data}\n\n"
    else:
        yield from (f"data: {json.dumps(chunk)}\n\n" for chunk in chat_chunks(answer))
        yield "data: [DONE]\n\n"


def lacks_responses(path: str, request: dict[str, Any]) -> bool:
    """As at OpenAI, GPT-6 takes tools on Chat Completions only while it does not reason."""
    reasons = request["model"].startswith("gpt-6") and request.get("reasoning_effort") != "none"
    return reasons and "tools" in request and not path.endswith("/responses")


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        if lacks_responses(self.path, request):
            return self.send_error(400, "Function tools with reasoning need /v1/responses")
        answer = response(request) if self.path.endswith("/responses") else chat_completion(request)
        answer |= {"id": uuid.uuid4().hex, "model": request["model"]}
        parts = [part.encode() for part in (stream(answer) if request.get("stream") else [json.dumps(answer)])]
        self.send_response(200)
        self.send_header("content-type", "text/event-stream" if request.get("stream") else "application/json")
        self.send_header("content-length", str(sum(map(len, parts))))
        self.end_headers()
        for part in parts:
            self.wfile.write(part)
            time.sleep(0.02)  # so that one can watch the text arrive


server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1]) if sys.argv[1:] else 8000), Handler)
print(f"export OPENAI_API_KEY=fake OPENAI_BASE_URL=http://127.0.0.1:{server.server_port}/v1", end=" ")
print("OPENAI_AGENTS_DISABLE_TRACING=1", flush=True)
server.serve_forever()

"""Writes an answer in each protocol, as one body and as the events of a stream."""

import json
import re
import secrets
import time
from collections.abc import Callable
from dataclasses import dataclass

from .reading import Json, Wire
from .terms import ToolCall

_ERRORS = {
    401: ("authentication_error", "UNAUTHENTICATED"),
    402: ("billing_error", "FAILED_PRECONDITION"),
    403: ("permission_error", "PERMISSION_DENIED"),
    404: ("not_found_error", "NOT_FOUND"),
    429: ("rate_limit_error", "RESOURCE_EXHAUSTED"),
    529: ("overloaded_error", "UNAVAILABLE"),
}


@dataclass
class Reply:
    """An answer, apart from its protocol."""

    text: str
    calls: list[ToolCall]
    input_tokens: int
    output_tokens: int

    @property
    def total_tokens(self) -> int:
        return self.input_tokens + self.output_tokens

    @property
    def words(self) -> list[str]:
        """The pieces in which a stream has the text."""
        return re.findall(r"\S+\s*|\s+", self.text)


def whole(wire: Wire, model: str, reply: Reply) -> Json:
    """The body of a response without a stream."""
    return _WRITERS[wire](model, reply)[0]


def stream(wire: Wire, model: str, reply: Reply) -> str:
    """All events of a stream."""
    frames: list[str] = []
    for event in _WRITERS[wire](model, reply)[1]:
        name = event.get("type") or event.get("event_type")
        frames.append((f"event: {name}\n" if name else "") + f"data: {json.dumps(event)}\n\n")
    return "".join(frames) + ("data: [DONE]\n\n" if wire == "chat" else "")


def error(wire: Wire | None, status: int, message: str) -> Json:
    """The body of a refusal."""
    other = ("api_error", "UNAVAILABLE") if status >= 500 else ("invalid_request_error", "INVALID_ARGUMENT")
    kind, state = _ERRORS.get(status, other)
    if wire == "anthropic":
        return {"type": "error", "error": {"type": kind, "message": message}}
    if wire in ("gemini", "interactions"):
        return {"error": {"code": status, "message": message, "status": state}}
    return {"error": {"message": message, "type": kind, "param": None, "code": None}}


def responses_usage(reply: Reply) -> Json:
    """The tokens of an answer in Responses."""
    return {
        "input_tokens": reply.input_tokens,
        "input_tokens_details": {"cached_tokens": 0, "cache_write_tokens": 0},
        "output_tokens": reply.output_tokens,
        "output_tokens_details": {"reasoning_tokens": 0},
        "total_tokens": reply.total_tokens,
    }


def new_id(prefix: str) -> str:
    """The id of an answer or a call."""
    return f"{prefix}_{secrets.token_hex(12)}"


def _chat(model: str, reply: Reply) -> tuple[Json, list[Json]]:
    head = {"id": new_id("chatcmpl"), "created": int(time.time()), "model": model}
    functions = [{"name": call.name, "arguments": json.dumps(call.arguments)} for call in reply.calls]
    calls: list[Json] = [{"id": new_id("call"), "type": "function", "function": one} for one in functions]
    end = {"index": 0, "finish_reason": "tool_calls" if calls else "stop"}
    usage = {"prompt_tokens": reply.input_tokens, "completion_tokens": reply.output_tokens}
    usage["total_tokens"] = reply.total_tokens
    message: Json = {"role": "assistant", "content": reply.text}
    if calls:
        message |= {"content": reply.text or None, "tool_calls": calls}
    deltas: list[Json] = [{"role": "assistant"}, *({"content": word} for word in reply.words)]
    deltas += [{"tool_calls": [{"index": index, **call}]} for index, call in enumerate(calls)]
    chunks: list[Json] = [{"choices": [{"index": 0, "delta": delta, "finish_reason": None}]} for delta in deltas]
    # The node asks for the usage of each stream, and hides it from a client that has not.
    chunks += [{"choices": [{**end, "delta": {}}]}, {"choices": [], "usage": usage}]
    body: Json = {**head, "object": "chat.completion", "choices": [{**end, "message": message}], "usage": usage}
    return body, [{**head, "object": "chat.completion.chunk", **chunk} for chunk in chunks]


def _responses(model: str, reply: Reply) -> tuple[Json, list[Json]]:
    head: Json = {"id": new_id("resp"), "object": "response", "created_at": int(time.time()), "model": model}
    head |= {"parallel_tool_calls": True, "tool_choice": "auto", "tools": []}
    events: list[Json] = [{"type": "response.created", "response": {**head, "status": "in_progress", "output": []}}]
    output: list[Json] = []

    def add(item: Json, at_first: Json, between: list[Json]) -> None:
        place = {"output_index": len(output)}
        output.append({**item, "status": "completed"})
        begun = {**item, **at_first, "status": "in_progress"}
        events.append({"type": "response.output_item.added", **place, "item": begun})
        events.extend({**event, **place, "item_id": item["id"]} for event in between)
        events.append({"type": "response.output_item.done", **place, "item": output[-1]})

    if reply.text or not reply.calls:
        part: Json = {"type": "output_text", "text": reply.text, "annotations": [], "logprobs": []}
        between: list[Json] = [
            {"type": "response.content_part.added", "part": {**part, "text": ""}},
            *({"type": "response.output_text.delta", "delta": word, "logprobs": []} for word in reply.words),
            {"type": "response.output_text.done", "text": reply.text, "logprobs": []},
            {"type": "response.content_part.done", "part": part},
        ]
        message = {"type": "message", "id": new_id("msg"), "role": "assistant", "content": [part]}
        add(message, {"content": []}, [{**event, "content_index": 0} for event in between])
    for call in reply.calls:
        called = {"name": call.name, "arguments": json.dumps(call.arguments)}
        between = [
            {"type": "response.function_call_arguments.delta", "delta": called["arguments"]},
            {"type": "response.function_call_arguments.done", **called},
        ]
        item = {"type": "function_call", "id": new_id("fc"), "call_id": new_id("call"), **called}
        add(item, {"arguments": ""}, between)
    body: Json = {**head, "status": "completed", "output": output, "usage": responses_usage(reply)}
    events.append({"type": "response.completed", "response": body})
    return body, [{**event, "sequence_number": number} for number, event in enumerate(events)]


def _anthropic(model: str, reply: Reply) -> tuple[Json, list[Json]]:
    head = {"id": new_id("msg"), "type": "message", "role": "assistant", "model": model, "stop_sequence": None}
    usage = {"input_tokens": reply.input_tokens, "output_tokens": reply.output_tokens}
    begun: Json = {**head, "content": [], "stop_reason": None, "usage": {**usage, "output_tokens": 0}}
    events: list[Json] = [{"type": "message_start", "message": begun}]
    content: list[Json] = []

    def add(block: Json, at_first: Json, deltas: list[Json]) -> None:
        index = len(content)
        content.append(block)
        events.append({"type": "content_block_start", "index": index, "content_block": block | at_first})
        events.extend({"type": "content_block_delta", "index": index, "delta": delta} for delta in deltas)
        events.append({"type": "content_block_stop", "index": index})

    if reply.text or not reply.calls:
        deltas = [{"type": "text_delta", "text": word} for word in reply.words]
        add({"type": "text", "text": reply.text}, {"text": ""}, deltas)
    for call in reply.calls:
        block = {"type": "tool_use", "id": new_id("toolu"), "name": call.name, "input": call.arguments}
        add(block, {"input": {}}, [{"type": "input_json_delta", "partial_json": json.dumps(call.arguments)}])
    end = {"stop_reason": "tool_use" if reply.calls else "end_turn", "stop_sequence": None}
    events += [{"type": "message_delta", "delta": end, "usage": usage}, {"type": "message_stop"}]
    return {**head, **end, "content": content, "usage": usage}, events


def _gemini(model: str, reply: Reply) -> tuple[Json, list[Json]]:
    head = {"responseId": new_id("resp"), "modelVersion": model}
    usage = {"promptTokenCount": reply.input_tokens, "candidatesTokenCount": reply.output_tokens}
    usage["totalTokenCount"] = reply.total_tokens

    def chunk(parts: list[Json], **end: str) -> Json:
        return {**head, "candidates": [{"index": 0, "content": {"role": "model", "parts": parts}, **end}]}

    def last_chunk(text: str) -> Json:
        parts: list[Json] = [{"text": text}] if text or not calls else []
        return chunk(parts + calls, finishReason="STOP") | {"usageMetadata": usage}

    calls = [{"functionCall": {"id": new_id("call"), "name": one.name, "args": one.arguments}} for one in reply.calls]
    *first, last = reply.words or [""]
    return last_chunk(reply.text), [*(chunk([{"text": word}]) for word in first), last_chunk(last)]


def _interactions(model: str, reply: Reply) -> tuple[Json, list[Json]]:
    head = {"id": new_id("interaction"), "object": "interaction", "model": model}
    events: list[Json] = [{"event_type": "interaction.created", "interaction": {**head, "status": "in_progress"}}]
    steps: list[Json] = []

    def add(step: Json, at_first: Json, deltas: list[Json]) -> None:
        index = len(steps)
        steps.append(step)
        events.append({"event_type": "step.start", "index": index, "step": step | at_first})
        events.extend({"event_type": "step.delta", "index": index, "delta": delta} for delta in deltas)
        events.append({"event_type": "step.stop", "index": index})

    if reply.text or not reply.calls:
        deltas = [{"type": "text", "text": word} for word in reply.words]
        add({"type": "model_output", "content": [{"type": "text", "text": reply.text}]}, {"content": []}, deltas)
    for call in reply.calls:
        step = {"type": "function_call", "id": new_id("call"), "name": call.name, "arguments": call.arguments}
        add(step, {"arguments": {}}, [{"type": "arguments_delta", "arguments": json.dumps(call.arguments)}])
    usage = {"total_input_tokens": reply.input_tokens, "total_output_tokens": reply.output_tokens}
    usage["total_tokens"] = reply.total_tokens
    ended = {**head, "status": "requires_action" if reply.calls else "completed", "usage": usage}
    events.append({"event_type": "interaction.completed", "interaction": ended})
    return {**ended, "steps": steps}, events


_WRITERS: dict[Wire, Callable[[str, Reply], tuple[Json, list[Json]]]] = {
    "chat": _chat,
    "responses": _responses,
    "anthropic": _anthropic,
    "gemini": _gemini,
    "interactions": _interactions,
}

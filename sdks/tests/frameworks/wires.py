"""A reply in the four wire formats, as one body and as the events of a stream."""

import json
import secrets
from dataclasses import dataclass
from typing import Any

from frameworks.script import Reply

Json = dict[str, Any]


@dataclass
class Usage:
    """What an answer costs, and whether the request's limit has cut it off."""

    input: int
    output: int
    is_cut: bool = False

    @property
    def total(self) -> int:
        return self.input + self.output


@dataclass
class Answer:
    """Both forms of one answer."""

    id: str
    whole: Json
    events: list[Json | str]

    def report(self, members: Json) -> None:
        """Replaces members of the body, and of the last event that has one of them."""
        self.whole.update(members)
        events = [event for event in self.events if isinstance(event, dict) and event.keys() & members.keys()]
        for event in events[-1:]:
            event.update(members)


def _id(prefix: str) -> str:
    return prefix + secrets.token_hex(8)


def _halves(text: str) -> list[str]:
    return [text[: len(text) // 2], text[len(text) // 2 :]] if text else []


def chat(request: Json, reply: Reply, usage: Usage) -> Answer:
    """OpenAI's Chat Completions. A stream has its usage only on request."""
    calls = [
        {"id": _id("call_"), "type": "function", "function": {"name": name, "arguments": json.dumps(arguments)}}
        for name, arguments in reply.calls
    ]
    stop = "length" if usage.is_cut else "tool_calls" if calls else "stop"
    head: Json = {"id": _id("chatcmpl-"), "created": 1, "model": request["model"], "object": "chat.completion.chunk"}
    counts = {"prompt_tokens": usage.input, "completion_tokens": usage.output, "total_tokens": usage.total}
    message = {"role": "assistant", "content": reply.text or None, **({"tool_calls": calls} if calls else {})}
    choice = {"index": 0, "message": message, "finish_reason": stop}
    deltas: list[Json] = [{"role": "assistant"}]
    deltas += [{"content": piece} for piece in _halves(reply.text)]
    deltas += [{"tool_calls": [{"index": index, **call}]} for index, call in enumerate(calls)]
    events: list[Json | str] = [
        {**head, "choices": [{"index": 0, "delta": delta, "finish_reason": None if delta else stop}]}
        for delta in [*deltas, {}]
    ]
    if request.get("stream_options", {}).get("include_usage"):
        events.append({**head, "choices": [], "usage": counts})
    whole = {**head, "object": "chat.completion", "choices": [choice], "usage": counts}
    return Answer(head["id"], whole, [*events, "[DONE]"])


def responses(request: Json, reply: Reply, usage: Usage) -> Answer:
    """OpenAI's Responses."""
    items: list[Json] = []
    events: list[Json] = []

    def add(item: Json, empty: Json, between: list[Json]) -> None:
        place = {"output_index": len(items)}
        item = {**item, "id": _id("item_"), "status": "completed"}
        events.append({"type": "response.output_item.added", **place, "item": item | empty})
        events.extend({**event, **place, "item_id": item["id"]} for event in between)
        events.append({"type": "response.output_item.done", **place, "item": item})
        items.append(item)

    for name, arguments in reply.calls:
        text = json.dumps(arguments)
        between: list[Json] = [
            {"type": "response.function_call_arguments.delta", "delta": text},
            {"type": "response.function_call_arguments.done", "name": name, "arguments": text},
        ]
        call = {"type": "function_call", "call_id": _id("call_"), "name": name, "arguments": text}
        add(call, {"arguments": ""}, between)
    if reply.text:
        part: Json = {"type": "output_text", "text": reply.text, "annotations": [], "logprobs": []}
        between = [{"type": "response.content_part.added", "part": {**part, "text": ""}}]
        between += [{"type": "response.output_text.delta", "delta": one, "logprobs": []} for one in _halves(reply.text)]
        between.append({"type": "response.output_text.done", "text": reply.text, "logprobs": []})
        between.append({"type": "response.content_part.done", "part": part})
        message = {"type": "message", "role": "assistant", "content": [part]}
        add(message, {"content": []}, [{**event, "content_index": 0} for event in between])

    status = "incomplete" if usage.is_cut else "completed"
    head: Json = {"id": _id("resp_"), "object": "response", "created_at": 1, "model": request["model"]}
    head |= {"parallel_tool_calls": True, "tool_choice": "auto", "tools": []}
    counts: Json = {"input_tokens": usage.input, "output_tokens": usage.output, "total_tokens": usage.total}
    counts["input_tokens_details"] = {"cached_tokens": 0, "cache_write_tokens": 0}
    counts["output_tokens_details"] = {"reasoning_tokens": 0}
    whole: Json = {**head, "status": status, "output": items, "usage": counts}
    if usage.is_cut:
        whole["incomplete_details"] = {"reason": "max_output_tokens"}
    events.insert(0, {"type": "response.created", "response": {**head, "status": "in_progress", "output": []}})
    events.append({"type": f"response.{status}", "response": whole})
    return Answer(head["id"], whole, [{**event, "sequence_number": number} for number, event in enumerate(events)])


def messages(request: Json, reply: Reply, usage: Usage) -> Answer:
    """Anthropic's Messages."""
    blocks: list[Json] = [{"type": "text", "text": reply.text}] if reply.text else []
    blocks += [{"type": "tool_use", "id": _id("toolu_"), "name": name, "input": input} for name, input in reply.calls]
    reason = "max_tokens" if usage.is_cut else "tool_use" if reply.calls else "end_turn"
    stop = {"stop_reason": reason, "stop_sequence": None}
    head: Json = {"id": _id("msg_"), "type": "message", "role": "assistant", "model": request["model"]}
    start: Json = {"content": [], "stop_reason": None, "usage": {"input_tokens": usage.input, "output_tokens": 1}}
    events: list[Json | str] = [{"type": "message_start", "message": head | start}]
    for index, block in enumerate(blocks):
        if block["type"] == "text":
            empty: Json = {"text": ""}
            deltas = [{"type": "text_delta", "text": piece} for piece in _halves(block["text"])]
        else:
            empty = {"input": {}}
            deltas = [{"type": "input_json_delta", "partial_json": one} for one in _halves(json.dumps(block["input"]))]
        events.append({"type": "content_block_start", "index": index, "content_block": block | empty})
        events += [{"type": "content_block_delta", "index": index, "delta": delta} for delta in deltas]
        events.append({"type": "content_block_stop", "index": index})
    events.append({"type": "message_delta", "delta": stop, "usage": {"output_tokens": usage.output}})
    events.append({"type": "message_stop"})
    counts = {"input_tokens": usage.input, "output_tokens": usage.output}
    return Answer(head["id"], {**head, **stop, "content": blocks, "usage": counts}, events)


def gemini(request: Json, reply: Reply, usage: Usage) -> Answer:
    """Gemini's generateContent, whose tool calls have no ids."""
    head: Json = {"responseId": _id(""), "modelVersion": request["model"]}

    def chunk(parts: list[Json], is_last: bool) -> Json:
        candidate: Json = {"index": 0, "content": {"role": "model", "parts": parts}}
        if not is_last:
            return {**head, "candidates": [candidate]}
        candidate["finishReason"] = "MAX_TOKENS" if usage.is_cut else "STOP"
        counts = {"promptTokenCount": usage.input, "candidatesTokenCount": usage.output, "totalTokenCount": usage.total}
        return {**head, "candidates": [candidate], "usageMetadata": counts}

    if reply.calls:
        whole = chunk([{"functionCall": {"name": name, "args": args}} for name, args in reply.calls], True)
        return Answer(head["responseId"], whole, [whole])
    first, second = _halves(reply.text)
    events: list[Json | str] = [chunk([{"text": first}], False), chunk([{"text": second}], True)]
    return Answer(head["responseId"], chunk([{"text": reply.text}], True), events)


def embeddings(request: Json, _: Reply, usage: Usage) -> Answer:
    """OpenAI's embeddings: another vector each time."""
    data = [{"object": "embedding", "index": 0, "embedding": [secrets.randbelow(1 << 20) / 8 for _ in range(4)]}]
    counts = {"prompt_tokens": usage.input, "total_tokens": usage.input}
    return Answer("", {"object": "list", "model": request["model"], "data": data, "usage": counts}, [])


def frame(event: Json | str) -> bytes:
    """One server-sent event."""
    if isinstance(event, str):
        return f"data: {event}\n\n".encode()
    name = f"event: {event['type']}\n" if "type" in event else ""
    return f"{name}data: {json.dumps(event)}\n\n".encode()

"""A reply in the four wire formats, as one body and as the events of a stream."""

import json
import secrets
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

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
class Call:
    """A model's call of a tool."""

    name: str
    arguments: Json = field(default_factory=Json)
    id: str = field(default_factory=lambda: _id("call_"))


@dataclass
class Reply:
    """An answer, apart from its wire. Without `usage`, Chat Completions reports none, and the others report zero.

    A stream has one event for each piece of `text`. Chat Completions sends a piece before it asks for the next, so a
    generator can wait in the middle of an answer, or break it off by raising `ConnectionError`.

    With a `signature`, the answer has signed reasoning without a text, on all wires but Chat Completions.
    """

    text: str | Iterable[str] = ""
    calls: Sequence[Call] = ()
    usage: Usage | None = None
    signature: str = ""

    def pieces(self) -> Iterator[str]:
        return filter(None, [self.text] if isinstance(self.text, str) else self.text)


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


def halves(text: str) -> list[str]:
    """A text in two pieces."""
    return [text[: len(text) // 2], text[len(text) // 2 :]] if text else []


def _chat_calls(reply: Reply) -> list[Json]:
    return [
        {"id": call.id, "type": "function", "function": {"name": call.name, "arguments": json.dumps(call.arguments)}}
        for call in reply.calls
    ]


def _chat_reason(reply: Reply) -> str:
    return "length" if reply.usage and reply.usage.is_cut else "tool_calls" if reply.calls else "stop"


def _chat_usage(usage: Usage) -> Json:
    return {"prompt_tokens": usage.input, "completion_tokens": usage.output, "total_tokens": usage.total}


def chat_chunk(delta: Json, reason: str | None = None) -> Json:
    """The least that an event of Chat Completions has."""
    return {"choices": [{"index": 0, "delta": delta, "finish_reason": reason}]}


def chat_events(request: Json, reply: Reply, id: str | None = None) -> Iterator[Json | str]:
    """The stream of OpenAI's Chat Completions, which has its usage only on request."""
    head: Json = {"id": id or _id("chatcmpl-"), "created": 1, "model": request["model"]}
    head["object"] = "chat.completion.chunk"
    yield head | chat_chunk({"role": "assistant"})
    for piece in reply.pieces():
        yield head | chat_chunk({"content": piece})
    for index, call in enumerate(_chat_calls(reply)):
        yield head | chat_chunk({"tool_calls": [{"index": index, **call}]})
    yield head | chat_chunk({}, _chat_reason(reply))
    if reply.usage and request.get("stream_options", {}).get("include_usage"):
        yield {**head, "choices": [], "usage": _chat_usage(reply.usage)}
    yield "[DONE]"


def chat(request: Json, reply: Reply) -> Answer:
    """OpenAI's Chat Completions."""
    pieces, calls = list(reply.pieces()), _chat_calls(reply)
    message = {"role": "assistant", "content": "".join(pieces) or None, **({"tool_calls": calls} if calls else {})}
    whole: Json = {"id": _id("chatcmpl-"), "created": 1, "model": request["model"], "object": "chat.completion"}
    whole["choices"] = [{"index": 0, "message": message, "finish_reason": _chat_reason(reply)}]
    if reply.usage:
        whole["usage"] = _chat_usage(reply.usage)
    return Answer(whole["id"], whole, list(chat_events(request, replace(reply, text=pieces), whole["id"])))


def responses(request: Json, reply: Reply) -> Answer:
    """OpenAI's Responses."""
    pieces, usage = list(reply.pieces()), reply.usage or Usage(0, 0)
    items: list[Json] = []
    events: list[Json] = []

    def add(item: Json, empty: Json, between: list[Json]) -> None:
        place = {"output_index": len(items)}
        item = {**item, "id": _id("item_"), "status": "completed"}
        events.append({"type": "response.output_item.added", **place, "item": item | empty})
        events.extend({**event, **place, "item_id": item["id"]} for event in between)
        events.append({"type": "response.output_item.done", **place, "item": item})
        items.append(item)

    if reply.signature:
        add({"type": "reasoning", "summary": [], "encrypted_content": reply.signature}, {}, [])
    for call in reply.calls:
        text = json.dumps(call.arguments)
        between: list[Json] = [
            {"type": "response.function_call_arguments.delta", "delta": text},
            {"type": "response.function_call_arguments.done", "name": call.name, "arguments": text},
        ]
        item = {"type": "function_call", "call_id": call.id, "name": call.name, "arguments": text}
        add(item, {"arguments": ""}, between)
    if text := "".join(pieces):
        part: Json = {"type": "output_text", "text": text, "annotations": [], "logprobs": []}
        between = [{"type": "response.content_part.added", "part": {**part, "text": ""}}]
        between += [{"type": "response.output_text.delta", "delta": one, "logprobs": []} for one in pieces]
        between.append({"type": "response.output_text.done", "text": text, "logprobs": []})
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


def messages(request: Json, reply: Reply) -> Answer:
    """Anthropic's Messages."""
    pieces, usage = list(reply.pieces()), reply.usage or Usage(0, 0)
    blocks: list[Json] = [{"type": "thinking", "thinking": "", "signature": reply.signature}] if reply.signature else []
    blocks += [{"type": "text", "text": "".join(pieces)}] if pieces else []
    blocks += [{"type": "tool_use", "id": call.id, "name": call.name, "input": call.arguments} for call in reply.calls]
    reason = "max_tokens" if usage.is_cut else "tool_use" if reply.calls else "end_turn"
    stop = {"stop_reason": reason, "stop_sequence": None}
    head: Json = {"id": _id("msg_"), "type": "message", "role": "assistant", "model": request["model"]}
    start: Json = {"content": [], "stop_reason": None, "usage": {"input_tokens": usage.input, "output_tokens": 1}}
    events: list[Json | str] = [{"type": "message_start", "message": head | start}]
    for index, block in enumerate(blocks):
        if block["type"] == "text":
            empty: Json = {"text": ""}
            deltas = [{"type": "text_delta", "text": piece} for piece in pieces]
        elif block["type"] == "thinking":
            empty, deltas = {"signature": ""}, [{"type": "signature_delta", "signature": reply.signature}]
        else:
            empty = {"input": {}}
            deltas = [{"type": "input_json_delta", "partial_json": one} for one in halves(json.dumps(block["input"]))]
        events.append({"type": "content_block_start", "index": index, "content_block": block | empty})
        events += [{"type": "content_block_delta", "index": index, "delta": delta} for delta in deltas]
        events.append({"type": "content_block_stop", "index": index})
    events.append({"type": "message_delta", "delta": stop, "usage": {"output_tokens": usage.output}})
    events.append({"type": "message_stop"})
    counts = {"input_tokens": usage.input, "output_tokens": usage.output}
    return Answer(head["id"], {**head, **stop, "content": blocks, "usage": counts}, events)


def gemini(request: Json, reply: Reply) -> Answer:
    """Gemini's generateContent, whose tool calls have no ids."""
    pieces, usage = list(reply.pieces()), reply.usage or Usage(0, 0)
    head: Json = {"responseId": _id(""), "modelVersion": request["model"]}

    def chunk(parts: list[Json], is_last: bool) -> Json:
        candidate: Json = {"index": 0, "content": {"role": "model", "parts": parts}}
        if not is_last:
            return {**head, "candidates": [candidate]}
        candidate["finishReason"] = "MAX_TOKENS" if usage.is_cut else "STOP"
        counts = {"promptTokenCount": usage.input, "candidatesTokenCount": usage.output, "totalTokenCount": usage.total}
        return {**head, "candidates": [candidate], "usageMetadata": counts}

    if reply.calls:
        calls: list[Json] = [{"functionCall": {"name": call.name, "args": call.arguments}} for call in reply.calls]
        calls[0] |= {"thoughtSignature": reply.signature} if reply.signature else {}
        whole = chunk(calls, True)
        return Answer(head["responseId"], whole, [whole])
    events: list[Json | str] = [chunk([{"text": one}], number == len(pieces)) for number, one in enumerate(pieces, 1)]
    whole = chunk([{"text": "".join(pieces)}], True)
    return Answer(head["responseId"], whole, events or [whole])


def embeddings(request: Json, reply: Reply) -> Answer:
    """OpenAI's embeddings: another vector each time."""
    usage = reply.usage or Usage(0, 0)
    data = [{"object": "embedding", "index": 0, "embedding": [secrets.randbelow(1 << 20) / 8 for _ in range(4)]}]
    counts = {"prompt_tokens": usage.input, "total_tokens": usage.input}
    return Answer("", {"object": "list", "model": request["model"], "data": data, "usage": counts}, [])


BY_ROUTE: dict[str, Callable[[Json, Reply], Answer]] = {
    "completions": chat,
    "responses": responses,
    "messages": messages,
    "generateContent": gemini,
    "streamGenerateContent": gemini,
    "embeddings": embeddings,
}
"""The wire for the last word of a path."""


def frame(event: Json | str) -> bytes:
    """One server-sent event."""
    if isinstance(event, str):
        return f"data: {event}\n\n".encode()
    name = f"event: {event['type']}\n" if "type" in event else ""
    return f"{name}data: {json.dumps(event)}\n\n".encode()


def chat_stream(reply: Reply) -> list[bytes]:
    """The frames of Chat Completions with usage and no more events than it takes, for the server of a benchmark."""
    deltas: list[Json] = [{"role": "assistant", "content": piece} for piece in reply.pieces()]
    deltas += [{"tool_calls": [{"index": index, **call}]} for index, call in enumerate(_chat_calls(reply))]
    *first, last = deltas or [Json()]
    end = chat_chunk(last, _chat_reason(reply)) | {"usage": _chat_usage(reply.usage or Usage(0, 0))}
    return [*(frame(chat_chunk(delta)) for delta in first), frame(end), frame("[DONE]")]

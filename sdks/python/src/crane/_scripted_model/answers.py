"""Turns what a test has written into the reply to one request."""

import json
from dataclasses import dataclass, replace
from typing import Any, cast

from .._serialization.values import encode
from .reading import Asked, Json
from .terms import Billed, ModelRequest, ProviderError, ToolCall
from .writing import Reply

_CHARACTERS_PER_TOKEN = 4
_SHOWN_CHARACTERS = 200
# Pydantic AI asks for structured output with such a tool, also where the model is free not to call it.
_OUTPUT_TOOL = "final_result"
_FORMS = "use a text, a ToolCall, a list of those, a ProviderError, or a value that has a JSON form"


@dataclass
class Answer:
    """An answer whose form is checked. It shares no mutable value with the test."""

    text: str
    calls: list[ToolCall]
    is_json: bool = False
    input_tokens: int | None = None
    output_tokens: int | None = None


def checked(written: object, place: str) -> Answer | ProviderError:
    """Raises `TypeError` for what cannot be an answer. `place` says where the test has written it."""
    if isinstance(written, ProviderError):
        return written
    if isinstance(written, Billed) and isinstance(answer := checked(written.answer, place), Answer):
        return replace(answer, input_tokens=written.input_tokens, output_tokens=written.output_tokens)
    parts = [*cast(list[object], written)] if isinstance(written, list | tuple) else [written]
    calls, texts = [one for one in parts if isinstance(one, ToolCall)], [one for one in parts if isinstance(one, str)]
    shown = f"{cast(object, written)!r:.{_SHOWN_CHARACTERS}}"
    if written is None or (calls and len(calls) + len(texts) < len(parts)):
        raise TypeError(f"invalid answer {shown} {place}; {_FORMS}")
    try:
        if calls or isinstance(written, str):
            return Answer("".join(texts), [ToolCall(one.name, **json.loads(encode(one.arguments))) for one in calls])
        return Answer(encode(cast(object, written)).decode(), [], is_json=True)
    except ValueError as error:
        raise TypeError(f"invalid answer {shown} {place}: {error}; {_FORMS}") from None


def reply_to(asked: Asked, answer: Answer) -> Reply:
    """Raises `AssertionError` if the answer calls a tool that the request does not offer."""
    text, calls = answer.text, [_offered(call, asked.request) for call in answer.calls]
    if answer.is_json and (call := _as_output(json.loads(text), asked)):
        text, calls = "", [call]
    read = answer.input_tokens or input_tokens(asked.request) or 1
    return Reply(text, calls, read, answer.output_tokens or _tokens(text, calls) or 1)


def input_tokens(request: ModelRequest) -> int:
    """Counts only text, so that a file costs no more than the node has reserved for it."""
    return _tokens(request.instructions, []) + sum(_tokens(one.text, one.calls) for one in request.messages)


def described(request: ModelRequest) -> str:
    """Names a request in a message."""
    origin = f" of step {request.step} in run {request.run_id}" if request.step else ""
    ending = "".join(f', which ends with the {one.role} message "{one.text:.200}"' for one in request.messages[-1:])
    return f'the request{origin} to the model "{request.model}"{ending}'


def _tokens(text: str, calls: list[ToolCall]) -> int:
    characters = len(text) + sum(len(call.name) + len(json.dumps(call.arguments)) for call in calls)
    return -(-characters // _CHARACTERS_PER_TOKEN)


def _offered(call: ToolCall, request: ModelRequest) -> ToolCall:
    # The node writes `orders.find` as `orders__find`, since providers allow no dot.
    for name in (call.name, call.name.replace(".", "__")):
        if name in request.tools:
            return ToolCall(name, **call.arguments)
    offered = ", ".join(request.tools) or "no tools"
    raise AssertionError(f'server.model cannot call "{call.name}" in {described(request)}; it offers {offered}')


def _as_output(value: Any, asked: Asked) -> ToolCall | None:
    """Many frameworks ask for structured output as the arguments of a tool. They list it after the real ones."""
    names = [name for name in asked.parameters if name.startswith(_OUTPUT_TOOL)] or asked.demanded
    members = {name: Json(asked.parameters.get(name, {}).get("properties", {})) for name in names}
    if not isinstance(value, dict):
        wrappers = [name for name in names if len(members[name]) == 1]
        return ToolCall(wrappers[-1], **dict.fromkeys(members[wrappers[-1]], value)) if wrappers else None
    arguments = cast(Json, value)
    fitting = [name for name in names if arguments.keys() <= members[name].keys()] or names
    return ToolCall(fitting[-1], **arguments) if fitting else None

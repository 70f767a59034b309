"""Reads the request of each protocol into a `ModelRequest`."""

import json
import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Literal, cast

from .terms import ModelMessage, ModelRequest, ToolCall

Json = dict[str, Any]
Wire = Literal["chat", "responses", "anthropic", "gemini", "interactions"]


@dataclass
class Asked:
    """A request, and what an answer needs to know of its tools."""

    request: ModelRequest
    parameters: dict[str, Json]
    """The schema of each tool's arguments."""
    demanded: list[str]
    """The tools of which the answer has to call one; none if it may be a text."""


class _Reader:
    def __init__(self) -> None:
        self.instructions: list[str] = []
        self.messages: list[ModelMessage] = []
        self.parameters: dict[str, Json] = {}
        self.demanded: list[str] = []

    def say(self, role: object, content: object) -> None:
        text = text_of(content)
        if role in ("system", "developer"):
            self.instructions.append(text)
        else:
            self.messages.append(ModelMessage("assistant" if role in ("assistant", "model") else "user", text))

    def call(self, name: str, arguments: Any) -> None:
        """Some protocols have each call as an item of its own, after the text of the same answer."""
        if not self.messages or self.messages[-1].role != "assistant":
            self.say("assistant", "")
        if isinstance(arguments, str):
            with suppress(ValueError):
                arguments = json.loads(arguments)
        self.messages[-1].calls.append(ToolCall(name, **_object(arguments)))

    def result(self, content: object) -> None:
        text = json.dumps(content, ensure_ascii=False) if isinstance(content, dict) else text_of(content)
        self.messages.append(ModelMessage("tool", text))

    def offer(self, tools: Iterable[Json], *schemas: str) -> None:
        """A provider's own tools have no name in some protocols."""
        for tool in (one for one in tools if "name" in one):
            self.parameters[tool["name"]] = [*_objects([_member(tool, name) for name in schemas]), Json()][0]

    def demand(self, is_demanded: bool, names: Iterable[str | None] = ()) -> None:
        self.demanded = [*filter(None, names)] or [*self.parameters] if is_demanded else []


def read(wire: Wire, model: str, body: Json) -> Asked:
    """Leaves out what it does not know."""
    _READERS[wire](reader := _Reader(), body)
    instructions = "\n\n".join(filter(None, reader.instructions))
    request = ModelRequest(model, instructions, reader.messages, [*reader.parameters], body)
    return Asked(request, reader.parameters, reader.demanded)


def text_of(content: object) -> str:
    """The text of a string, a part, or a list of parts."""
    if isinstance(content, str):
        return content
    return "\n".join(part["text"] for part in _objects(content) if "text" in part and not part.get("thought"))


def _chat(reader: _Reader, body: Json) -> None:
    for message in _objects(body.get("messages")):
        if message.get("role") == "tool":
            reader.result(message.get("content"))
        else:
            reader.say(message.get("role"), message.get("content"))
        for call in _objects([one.get("function") for one in _objects(message.get("tool_calls"))]):
            reader.call(call["name"], call.get("arguments"))
    reader.offer((_object(tool.get("function")) for tool in _objects(body.get("tools"))), "parameters")
    named = _object(_object(choice := body.get("tool_choice")).get("function")).get("name")
    reader.demand(choice == "required" or bool(named), [named])


def _responses(reader: _Reader, body: Json) -> None:
    reader.say("system", body.get("instructions"))
    if isinstance(body.get("input"), str):
        reader.say("user", body["input"])
    for item in _objects(body.get("input")):
        if item.get("type") == "function_call":
            reader.call(item["name"], item.get("arguments"))
        elif item.get("type") == "function_call_output":
            reader.result(item.get("output"))
        elif "role" in item:
            reader.say(item["role"], item.get("content"))
    for tool in _objects(body.get("tools")):
        reader.offer(_objects(tool.get("tools") if tool.get("type") == "namespace" else tool), "parameters")
    named = _object(choice := body.get("tool_choice")).get("name")
    reader.demand(choice == "required" or bool(named), [named])


def _anthropic(reader: _Reader, body: Json) -> None:
    reader.say("system", body.get("system"))
    for message in _objects(body.get("messages")):
        blocks = _objects(content := message.get("content"))
        results = [block for block in blocks if block.get("type") == "tool_result"]
        for block in results:
            reader.result(block.get("content"))
        if not results or len(results) < len(blocks):
            reader.say(message.get("role"), content)
        for block in (one for one in blocks if one.get("type") == "tool_use"):
            reader.call(block["name"], block.get("input"))
    reader.offer(_objects(body.get("tools")), "input_schema")
    choice = _object(body.get("tool_choice"))
    reader.demand(choice.get("type") in ("any", "tool"), [choice.get("name")])


def _gemini(reader: _Reader, body: Json) -> None:
    reader.say("system", _object(_member(body, "systemInstruction")).get("parts"))
    for content in _objects(body.get("contents")):
        parts = _objects(content.get("parts"))
        results = _objects([_member(part, "functionResponse") for part in parts])
        for result in results:
            reader.result(result.get("response"))
        if not results or len(results) < len(parts):
            reader.say(content.get("role"), parts)
        for call in _objects([_member(part, "functionCall") for part in parts]):
            reader.call(call["name"], call.get("args"))
    for tool in _objects(body.get("tools")):
        reader.offer(_objects(_member(tool, "functionDeclarations")), "parameters", "parametersJsonSchema")
    choice = _object(_member(_object(_member(body, "toolConfig")), "functionCallingConfig"))
    reader.demand(str(choice.get("mode")).upper() == "ANY", _member(choice, "allowedFunctionNames") or ())


def _interactions(reader: _Reader, body: Json) -> None:
    reader.say("system", body.get("system_instruction"))
    roles = {"user_input": "user", "model_output": "assistant", "system_input": "system"}
    # The input is either what the user says, or the steps of a conversation.
    if prompt := text_of(body.get("input")):
        reader.say("user", prompt)
    for step in _objects(body.get("input")):
        if step.get("type") == "function_call":
            reader.call(step["name"], step.get("arguments"))
        elif step.get("type") == "function_result":
            reader.result(step.get("result"))
        elif role := roles.get(step.get("type", ""), step.get("role")):
            reader.say(role, step.get("content"))
    reader.offer(_objects(body.get("tools")), "parameters")
    choice = _object(body.get("generation_config")).get("tool_choice")
    allowed = _object(_object(choice).get("allowed_tools"))
    reader.demand("any" in (choice, allowed.get("mode")), allowed.get("tools") or ())


_READERS: dict[Wire, Callable[[_Reader, Json], None]] = {
    "chat": _chat,
    "responses": _responses,
    "anthropic": _anthropic,
    "gemini": _gemini,
    "interactions": _interactions,
}


def _object(value: object) -> Json:
    return cast(Json, value) if isinstance(value, dict) else {}


def _objects(value: object) -> list[Json]:
    items = cast(list[object], value) if isinstance(value, list) else [value]
    return [*filter(None, map(_object, items))]


def _member(members: Json, name: str) -> Any:
    """Gemini takes each name in camel case and with underscores."""
    return members.get(name, members.get(re.sub("([A-Z])", r"_\1", name).lower()))

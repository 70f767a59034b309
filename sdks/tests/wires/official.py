"""Checks a request against the types of its provider's official SDK. Unknown members are errors."""

import warnings
from collections.abc import Iterable, Mapping
from functools import cache
from importlib import import_module
from types import UnionType
from typing import Annotated, Any, Literal, Union, cast, get_args, get_origin

# The SDKs use its TypedDict, which the functions of `typing` do not recognize.
extensions: Any = import_module("typing_extensions")
PARAMETERS = {
    "openai": ("openai.types.chat.completion_create_params", "CompletionCreateParamsStreaming"),
    "openai-responses": ("openai.types.responses.response_create_params", "ResponseCreateParamsStreaming"),
    "anthropic": ("anthropic.types.message_create_params", "MessageCreateParamsStreaming"),
}
GEMINI_MEMBERS = {
    "contents": "Content",
    "systemInstruction": "Content",
    "tools": "Tool",
    "toolConfig": "ToolConfig",
    "generationConfig": "GenerationConfig",
    "safetySettings": "SafetySetting",
}


def faults(wire: str, body: dict[str, Any]) -> list[str]:
    """Returns the members of the body that are unknown, missing or invalid."""
    if wire == "gemini":
        return [name for name, value in body.items() if not fits_gemini(name, value)]
    module, name = PARAMETERS[wire]
    return wrong_members(getattr(import_module(module), name), body)


def fits_gemini(name: str, value: Any) -> bool:
    """The SDK has a model for each member, but none for the body as it is sent."""
    if name not in GEMINI_MEMBERS:
        return False
    model = getattr(import_module("google.genai.types"), GEMINI_MEMBERS[name])
    with warnings.catch_warnings():
        # An unknown member of an enum is only a warning.
        warnings.simplefilter("error", UserWarning)
        try:
            for item in cast(list[Any], value) if isinstance(value, list) else [value]:
                model.model_validate(item)
        except (ValueError, UserWarning):
            return False
    return True


@cache
def members(kind: Any) -> dict[str, Any]:
    return extensions.get_type_hints(kind, include_extras=True)


def wrong_members(kind: Any, value: dict[str, Any]) -> list[str]:
    known = members(kind)
    missing = [name for name, hint in known.items() if get_origin(hint) is extensions.Required and name not in value]
    return missing + [name for name, member in value.items() if name not in known or not fits(known[name], member)]


def fits(kind: Any, value: Any) -> bool:
    """Pydantic would check the members of an `Iterable` only when they are read, and never those of a union."""
    origin: Any = get_origin(kind)
    arguments = get_args(kind)
    if origin in (extensions.Required, Annotated):
        return fits(arguments[0], value)
    if origin in (Union, UnionType):
        return any(fits(choice, value) for choice in arguments)
    if origin is Literal:
        return value in arguments
    if extensions.is_typeddict(kind):
        return isinstance(value, dict) and not wrong_members(kind, cast(dict[str, Any], value))
    if origin in (dict, Mapping):
        return isinstance(value, dict) and all(fits(arguments[1], one) for one in cast(dict[str, Any], value).values())
    if isinstance(value, list) and origin is not None and hasattr(origin, "__iter__"):
        return all(fits(arguments[0], item) for item in cast(Iterable[Any], value))
    if kind is float:
        return type(value) in (int, float)  # pyright: ignore[reportUnknownArgumentType]
    return kind is object or type(value) is kind  # pyright: ignore[reportUnknownArgumentType]

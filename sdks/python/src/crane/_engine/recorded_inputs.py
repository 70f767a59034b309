"""Holds a step to the input that a person has approved, or by which it is looked up.

Defaults are not part of a call's id, so after an edit the same call can have other arguments.
"""

from collections.abc import Mapping
from typing import Any, cast

from pydantic import RootModel
from pydantic_core import from_json

from .._errors import Permanent
from .._serialization import numbers
from .._serialization.values import encode_plain
from .identity import fields_of, sources_of
from .scope import Scope

_MASK = "***"
"""What the node records in place of a secret."""


def check(scope: Scope) -> None:
    """Raises `Permanent` if the body would get another value. Parameters and fields may have been added or removed."""
    call, recorded = scope.call, scope.facts.get("input")
    if not call or not recorded:
        return
    input, arguments = from_json(numbers.as_stored(b"{%b}" % call.members))["input"], dict[str, Any]()
    if call.bound:
        # The input has no defaults if the edit has also removed the approval.
        parameters, given = call.bound
        arguments = parameters.with_defaults(given)
        defaults, _ = parameters.encode({name: arguments[name] for name in arguments.keys() - given}, "use plain data")
        input |= from_json(numbers.as_stored(defaults))
    for name, data in input.items():
        if name in recorded and not _is_same(arguments.get(name), data, recorded[name]):
            raise Permanent(
                f'{call.form.what} at {call.place} is not run, because "{name}" has changed since the call was '
                "recorded, as when a default is edited; restore the earlier value and retry the run, or start a new run"
            )


def _is_same(value: Any, data: Any, recorded: Any) -> bool:
    """Compares JSON data beside the value that it was written from, which tells sets from lists."""
    if data == recorded or (isinstance(recorded, str) and _MASK in recorded):
        return True
    if type(data) is not type(recorded) or type(data) not in (list, dict):
        return False
    if isinstance(value, RootModel):
        value = cast("RootModel[Any]", value).root
    if isinstance(value, set | frozenset):
        return _unordered(data) == _unordered(recorded)
    if type(data) is list:
        items = cast(list[Any], data)
        return len(items) == len(recorded) and all(map(_is_same, sources_of(value, len(items)), items, recorded))
    if isinstance(value, Mapping):
        if len(data) != len(recorded) or not all(name in data or _MASK in name for name in recorded):
            return False
        sources = dict(zip(data, sources_of([*cast(Mapping[Any, Any], value).values()], len(data)), strict=True))
    else:
        sources = dict(fields_of(value, has_defaults=True))
    return all(_is_same(sources.get(name), data[name], recorded[name]) for name in data if name in recorded)


def _unordered(data: Any) -> Any:
    if isinstance(data, dict):
        return {name: _unordered(item) for name, item in sorted(cast(dict[str, Any], data).items())}
    return sorted(map(_unordered, cast(list[Any], data)), key=encode_plain) if isinstance(data, list) else data

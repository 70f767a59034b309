"""Asks the node before a tool runs with values that its approval's `when` has not seen: the validated ones."""

import dataclasses
import re
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from decimal import Decimal, InvalidOperation
from itertools import chain, repeat
from typing import Any, cast

from pydantic import AliasChoices, BaseModel, RootModel
from pydantic.fields import FieldInfo
from pydantic_core import from_json

from .._engine.non_finite import word_for
from .._errors import ApiError, Error, Permanent
from .._http.endpoint import path
from .._http.nodes import Nodes
from .._protocol.tool_context import Context
from .._serialization.values import encode, encode_plain

_READ = re.compile(r"\binput\b((?:\.[A-Za-z_]\w*)*)")
_ABSENT = object()


class Returned(Exception):
    """The node has ended the attempt before its body, because the validated input needs an approval."""


def reads(task: Mapping[str, Any], declaration: Mapping[str, Any]) -> list[list[str]]:
    """The paths into the input that a condition reads. For an earlier node, they come from the tool's own `when`."""
    if named := task.get("call", {}).get("when_reads"):
        return named
    rule = declaration.get("approve")
    when = cast(dict[str, Any], rule).get("when", "") if isinstance(rule, dict) else ""
    return [found.split(".")[1:] for found in _READ.findall(when)]


def changed(sent: object, arguments: dict[str, Any], paths: list[list[str]]) -> object | None:
    """The validated input as JSON data, if it differs from the one that was `sent` at any of the paths."""
    values = {name: one for name, one in arguments.items() if not isinstance(one, Context)}
    for name, value in values.items():
        # pydantic validates the items of an `Iterable` only when they are read, and reading uses them up.
        if isinstance(value, Iterator) and any(one[:1] in ([], [name]) for one in paths):
            values[name] = list(cast("Iterator[object]", value))
            arguments[name] = iter(values[name])
    validated = _data(values, sent, {name for one in paths for name in one})
    return None if all(_is_same(_at(sent, one), _at(validated, one)) for one in paths) else validated


def clear(nodes: Nodes, task: Mapping[str, Any], validated: object, is_abandoned: Callable[[], bool]) -> None:
    """Returns if the tool may run. Raises `Returned` if the attempt is over, and `Permanent` if no node can tell."""
    facts = task.get("call", {})
    problem = "the node is of an earlier release; upgrade all nodes, or send the values as the tool validates them"
    if "when_reads" in facts:
        try:
            body = encode_plain({"input": validated})
            answer = from_json(nodes.request("POST", path("work", task["task"], "validated"), body, is_abandoned))
        except Error as error:
            if is_abandoned():
                raise Returned from None
            if not (isinstance(error, ApiError) and error.status == 404):
                raise Permanent(f"the call was not made, because its validated input cannot be sent: {error}") from None
        else:
            if answer["run"] is True and not is_abandoned():
                return
            raise Returned
    # An earlier node has no other question to ask than the one that a person has answered.
    if not facts.get("approval"):
        raise Permanent(f"the call was not made: validation has changed a value that `when` reads, and {problem}")


def _data(value: Any, sent: Any, read: set[str]) -> Any:
    """A value as the function gets it. No serializer of a model takes part, since it may reverse the validator.

    `read` has the names that the condition uses.
    """
    if isinstance(value, RootModel):
        return _data(cast("RootModel[Any]", value).root, sent, read)
    given = cast(dict[str, Any], sent) if isinstance(sent, dict) else {}
    if (members := _members(value, read | given.keys())) is not None:
        return {name: _data(item, given.get(name), read) for name, item in members.items()}
    earlier = cast(list[Any], sent) if isinstance(sent, list) else []
    if isinstance(value, set | frozenset):
        items = sorted((_data(item, None, read) for item in cast("set[Any]", value)), key=encode_plain)
        return earlier if items == sorted(earlier, key=encode_plain) else items
    if isinstance(value, list | tuple | deque):
        pairs = zip(cast("list[Any]", value), chain(earlier, repeat(None)), strict=False)
        return [_data(item, before, read) for item, before in pairs]
    if hasattr(value, "get_secret_value"):
        # A secret that no caller has sent, such as a default, stays in the worker.
        return _data(value.get_secret_value(), sent, read) if isinstance(sent, str) else cast(object, sent)
    # Writing an iterator would use it up.
    if not isinstance(value, Iterator):
        with suppress(ValueError, RecursionError):
            return word_for(value) or from_json(encode(value))
    return cast(object, sent)


def _members(value: Any, used: set[str]) -> dict[str, Any] | None:
    """The members of a record or a mapping. A field has each of its names that is `used`, or else its first one."""
    if isinstance(value, Mapping):
        items = cast(Mapping[Any, Any], value).items()
        return {name if type(name) is str else str(_data(name, name, set())): item for name, item in items}
    members: dict[str, Any] = {}
    if isinstance(value, BaseModel):
        fields = {name: _names(name, info) for name, info in type(value).model_fields.items()}
        members.update(value.model_extra or {})
    elif dataclasses.is_dataclass(value) and not isinstance(value, type):
        infos: Mapping[str, FieldInfo] = getattr(value, "__pydantic_fields__", {})
        fields = {one.name: _names(one.name, infos.get(one.name)) for one in dataclasses.fields(value) if one.init}
    else:
        return None
    for field, names in fields.items():
        for name in [name for name in names if name in used] or names[:1]:
            members[name] = getattr(value, field)
    return members


def _names(field: str, info: FieldInfo | None) -> list[str]:
    """The names that a field can have in an input: its aliases, and then its own."""
    alias = info.validation_alias if info else None
    choices = alias.choices if isinstance(alias, AliasChoices) else [alias]
    return [*(choice for choice in choices if isinstance(choice, str)), field]


def _at(data: Any, names: list[str]) -> object:
    for name in names:
        data = cast(dict[str, Any], data).get(name, _ABSENT) if isinstance(data, dict) else _ABSENT
    return data


def _is_same(sent: Any, validated: Any) -> bool:
    """A number that has only become a text, as a `Decimal` does, is the same to a condition."""
    if isinstance(sent, dict) and isinstance(validated, dict):
        one, other = cast(dict[str, Any], sent), cast(dict[str, Any], validated)
        return one.keys() == other.keys() and all(_is_same(one[name], other[name]) for name in one)
    if isinstance(sent, list) and isinstance(validated, list):
        first, second = cast(list[Any], sent), cast(list[Any], validated)
        return len(first) == len(second) and all(map(_is_same, first, second))
    kind = type(cast(object, sent))
    if kind in (int, float) and isinstance(validated, str):
        with suppress(InvalidOperation):
            return Decimal(str(cast(object, sent))) == Decimal(validated)
    return (kind is bool) == isinstance(validated, bool) and bool(sent == validated)

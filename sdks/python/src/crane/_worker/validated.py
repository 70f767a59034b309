"""Asks the node before a tool runs with values that its approval's `when` has not seen: the validated ones."""

import dataclasses
import operator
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


@dataclasses.dataclass(frozen=True)
class _Names:
    read: set[str]
    """The names that the condition uses."""
    aliased_keys: frozenset[tuple[str, str]]
    """Each field of a `TypedDict` or a dataclass with each of its aliases."""

    def aliases(self, field: str) -> list[str]:
        return sorted(alias for aliased, alias in self.aliased_keys if aliased == field)


class _ReadIterator(Iterator[Any]):
    """An iterator whose items can be looked at without using it up."""

    def __init__(self, items: list[Any]) -> None:
        self.items, self._rest = items, iter(items)

    def __next__(self) -> Any:
        return next(self._rest)


def reads(task: Mapping[str, Any], declaration: Mapping[str, Any]) -> list[list[str]]:
    """The paths into the input that a condition reads. For an earlier node, they come from the tool's own `when`."""
    if named := task.get("call", {}).get("when_reads"):
        return named
    rule = declaration.get("approve")
    when = cast(dict[str, Any], rule).get("when", "") if isinstance(rule, dict) else ""
    return [found.split(".")[1:] for found in _READ.findall(when)]


def changed(sent: object, arguments: dict[str, Any], paths: list[list[str]], schema: object = None) -> object | None:
    """The validated input as JSON data, if it differs from the one that was `sent` at any of the paths.

    `schema` is pydantic's core schema of the input. Only it knows the aliases of a `TypedDict` or a plain dataclass.
    """
    for name, value in arguments.items():
        if not isinstance(value, Context) and any(one[:1] in ([], [name]) for one in paths):
            arguments[name] = _with_read_iterators(value)
    values = {name: one for name, one in arguments.items() if not isinstance(one, Context)}
    names = _Names({name for one in paths for name in one}, frozenset(_aliased_keys(schema)))
    validated = _data(values, sent, names)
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


def _with_read_iterators(value: Any) -> Any:
    """Reads each iterator in a value, since pydantic validates the items of an `Iterable` only then."""
    if isinstance(value, Iterator):
        return _ReadIterator([_with_read_iterators(item) for item in cast("Iterator[Any]", value)])
    if isinstance(value, tuple):
        kind: Any = type(cast(object, value))
        before = list(cast("tuple[Any, ...]", value))
        after = [_with_read_iterators(item) for item in before]
        return cast(object, value) if all(map(operator.is_, before, after)) else getattr(kind, "_make", kind)(after)
    if isinstance(value, dict):
        items, replace = list(cast(dict[Any, Any], value).items()), operator.setitem
    elif isinstance(value, list | deque):
        items, replace = list(enumerate(cast(list[Any], value))), operator.setitem
    else:
        items, replace = [(field, getattr(value, field)) for field in _fields(value) or ()], object.__setattr__
    for key, item in items:
        if (read := _with_read_iterators(item)) is not item:
            cast(Callable[..., None], replace)(value, key, read)
    return cast(object, value)


def _aliased_keys(schema: object) -> Iterator[tuple[str, str]]:
    """The fields of all `TypedDict`s and dataclasses in a core schema, each with an alias."""
    if isinstance(schema, list | tuple):
        for part in cast(list[object], schema):
            yield from _aliased_keys(part)
    elif isinstance(schema, dict):
        parts = cast(dict[str, Any], schema)
        fields: dict[str, Any] = {}
        if parts.get("type") == "typed-dict":
            fields = parts.get("fields", {})
        elif parts.get("type") == "dataclass-args":
            fields = {field["name"]: field for field in parts.get("fields", [])}
        for key, field in fields.items():
            alias = field.get("validation_alias", [])
            # Choices are a list of paths.
            choices: list[list[Any]] = [[alias]] if isinstance(alias, str) else alias
            yield from ((key, one[0]) for one in choices if type(one) is list and len(one) == 1)
        yield from _aliased_keys(list(parts.values()))


def _data(value: Any, sent: Any, names: _Names) -> Any:
    """A value as the function gets it. No serializer of a model takes part, since it may reverse the validator."""
    if isinstance(value, _ReadIterator):
        return _data(value.items, sent, names)
    if isinstance(value, RootModel):
        return _data(cast("RootModel[Any]", value).root, sent, names)
    given = cast(dict[str, Any], sent) if isinstance(sent, dict) else {}
    if (members := _members(value, names.read | given.keys(), names)) is not None:
        return {name: _data(item, given.get(name), names) for name, item in members.items()}
    earlier = cast(list[Any], sent) if isinstance(sent, list) else []
    if isinstance(value, set | frozenset):
        items = sorted((_data(item, None, names) for item in cast("set[Any]", value)), key=encode_plain)
        return earlier if items == sorted(earlier, key=encode_plain) else items
    if isinstance(value, list | tuple | deque):
        pairs = zip(cast("list[Any]", value), chain(earlier, repeat(None)), strict=False)
        return [_data(item, before, names) for item, before in pairs]
    if hasattr(value, "get_secret_value"):
        # A secret that no caller has sent, such as a default, stays in the worker.
        return _data(value.get_secret_value(), sent, names) if sent is not None else None
    # Writing an iterator would use it up.
    if not isinstance(value, Iterator):
        with suppress(ValueError, RecursionError):
            return word_for(value) or from_json(encode(value))
    return cast(object, sent)


def _members(value: Any, used: set[str], names: _Names) -> dict[str, Any] | None:
    """The members of a record or a mapping. A field has each of its names that is `used`, or else its first one."""
    members: dict[str, Any] = {}
    if isinstance(value, Mapping):
        mapping = cast(Mapping[Any, Any], value)
        for key, item in mapping.items():
            own = key if type(key) is str else str(_data(key, key, names))
            aliases = [alias for alias in names.aliases(own) if alias not in mapping]
            members |= dict.fromkeys([name for name in (*aliases, own) if name in used] or [*aliases, own], item)
        return members
    if (fields := _fields(value)) is None:
        return None
    if isinstance(value, BaseModel):
        members.update(value.model_extra or {})
    is_plain_dataclass = not isinstance(value, BaseModel) and not hasattr(value, "__pydantic_fields__")
    for field, known in fields.items():
        aliases = [alias for alias in names.aliases(field) if is_plain_dataclass and alias not in fields]
        spellings = [*aliases, *known]
        for name in [name for name in spellings if name in used] or spellings[: len(aliases) + 1]:
            members[name] = getattr(value, field)
    return members


def _fields(value: object) -> dict[str, list[str]] | None:
    """The fields of a model or a dataclass, each with the names that it can have in an input."""
    if isinstance(value, BaseModel):
        return {name: _names(name, info) for name, info in type(value).model_fields.items()}
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        infos: Mapping[str, FieldInfo] = getattr(value, "__pydantic_fields__", {})
        return {one.name: _names(one.name, infos.get(one.name)) for one in dataclasses.fields(value) if one.init}
    return None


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

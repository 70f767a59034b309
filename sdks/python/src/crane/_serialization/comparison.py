"""Finds where a value differs from what its receiver reads from its JSON.

A conversion that the receiver's type asks for is no change: a dictionary may stand for a model, an integer for a float,
and a tuple for a list. What fits the type as it is has to arrive equal, with its class and its zone.
"""

import functools
import math
from collections import defaultdict, deque
from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import datetime, time
from typing import Any, NamedTuple, cast

from pydantic import BaseModel, RootModel
from pydantic_core import from_json

from . import numbers, table_rows
from .declared import PLAIN, Declared
from .failed import Failed
from .packing import INTEGERS, fields
from .shapes import Path
from .values import MASK, encode, is_secret, well_formed

_LISTINGS = (list, tuple, set, frozenset, deque)
_EXACT = frozenset({str, int, bool, type(None)})
_ABSENT = object()
_DEEPEST = 100

_ZONE = (
    "loses its time zone and keeps only the offset, so sums across a change of the clocks are wrong; "
    "send the time in UTC, and the name of the zone beside it"
)
NOT_FINITE = "is not a finite number, and JSON has None for infinity and NaN; send None or a string in its place"
_FOLD = "loses fold=1, so in the hour that repeats when clocks go back, it arrives as the earlier time; send it in UTC"
_UNEQUAL = "arrives with another value; check the excluded fields, serializers and validators of its class"


class Change(NamedTuple):
    """Where a value changes. `problem` continues a sentence about that place, ends with advice, and shows no value."""

    path: Path
    problem: str


def difference(value: object, back: object, declared: Declared) -> Change | None:
    """The first change from a value to what was read for it with this type."""
    return _compare(value, back, declared, False, _DEEPEST)


def _compare(value: Any, back: Any, declared: Declared, is_field: bool, depth: int) -> Change | None:
    """With `is_field`, the value is inside an instance, whose validators have seen it before."""
    kind: type[Any] = type(cast(object, value))
    is_same_class = kind is type(back)
    if (is_same_class and kind in _EXACT and value == back) or not depth:
        return None
    if problem := _lost(value, back, declared) or (not is_same_class and _other_class(value, back, declared)):
        return Change((), problem)
    if _root(value) is not value or _root(back) is not back:
        return _compare(_root(value), _root(back), declared.at("root"), is_field, depth - 1)
    if hasattr(value, "__crane_json__"):
        return None
    if (own := fields(value)) is not None:
        found = _first(_members(value, own, back, declared), is_same_class, depth)
        return Change((), problem) if (problem := table_rows.problem(value, back)) else found
    if isinstance(value, Mapping):
        return _mapping(cast(Mapping[Any, Any], value), back, declared, is_field, depth)
    if isinstance(value, _LISTINGS):
        return _listing(value, back, declared, is_field, depth)
    may_be_converted = not is_field and (kind in PLAIN or declared.has_validator)
    return Change((), _UNEQUAL) if is_same_class and not (may_be_converted or is_equal(value, back)) else None


def _lost(value: object, back: Any, declared: Declared) -> str | None:
    """What JSON itself has no place for."""
    if isinstance(value, float) and not math.isfinite(value) and back is None:
        return NOT_FINITE
    if isinstance(value, datetime | time) and value.tzinfo is not None and value.tzinfo.utcoffset(None) is None:
        if isinstance(back, datetime | time):
            return None if str(back.tzinfo) == str(value.tzinfo) else _ZONE
        return _ZONE if not declared.is_known and back == from_json(encode(value)) else None
    if isinstance(value, datetime) and value.fold and value.tzinfo is None:
        return _FOLD if (not back.fold if isinstance(back, datetime) else not declared.is_known) else None
    if isinstance(value, str) and well_formed(value) != value:
        return "has an unpaired surrogate, which arrives as U+FFFD; repair the text, or send it as a crane.File"
    if type(value) is int and value not in INTEGERS and isinstance(back, str) and declared.is_known:
        return f"is {numbers.ADVICE}"
    if isinstance(back, str) and back == MASK and is_secret(value):
        return "is a secret, which arrives as asterisks; let the receiver read it from its own settings"
    return None


def _other_class(value: Any, back: Any, declared: Declared) -> str | None:
    """What to say of a value that arrives in another class, unless its type asks for that."""
    sent, got = _class(value), _class(back)
    is_number = sent in (int, float) or hasattr(value, "tolist")
    if sent is got or not declared.is_known or (is_number and got in (int, float, bool) and is_equal(value, back)):
        return None
    problem = f"is {named(sent)}, but arrives as {'another value' if back is _ABSENT else named(got)}"
    if declared.is_untyped:
        # Its JSON form is documented for this use.
        return None if sent is Failed else f"{problem}; declare its type in the receiver, or send plain JSON"
    if sent is defaultdict and got is dict and declared.keys.is_untyped:
        return f"{problem}; declare its type in the receiver, or convert it with dict()"
    if type(value) in declared.classes:
        if len(set(declared.classes) - {type(None)}) < 2:
            return None if sent in PLAIN else f"{problem}; check the serializers and validators of its type"
        return f"{problem}, since both have the same JSON; declare one type, or records with a Literal field as a tag"
    if fields(value) is not None and issubclass(sent, got) and got is not dict:
        return f"{problem}; declare its own class in the receiver, or convert it first"
    return None


def _root(value: Any) -> Any:
    return cast("RootModel[Any]", value).root if isinstance(value, RootModel) else value


def named(cls: type) -> str:
    """The name of a class with its article."""
    return f"{'an' if cls.__name__[0] in 'AEIOaeio' else 'a'} {cls.__name__}"


def _class(value: object) -> type[Any]:
    """A generic model is the same class with and without its arguments."""
    generic: Mapping[str, Any] = getattr(type(value), "__pydantic_generic_metadata__", {})
    return generic.get("origin") or type(value)


def is_equal(value: Any, back: Any) -> bool:
    """NaN equals NaN here, and so do objects that have no equality of their own."""
    with suppress(Exception):
        return bool(value == back or (value != value and back != back) or type(value).__eq__ is object.__eq__)
    return True


_Part = tuple[str | int, Any, Any, Declared]


def _first(parts: Iterable[_Part], is_field: bool, depth: int) -> Change | None:
    for key, one, other, declared in parts:
        if found := _compare(one, other, declared, is_field, depth - 1):
            return Change((key, *found.path), found.problem)
    return None


def _members(value: object, own: Mapping[Any, Any], back: Any, declared: Declared) -> Iterable[_Part]:
    """Pairs the fields of a record with those of another one, or with the members of a dictionary."""
    theirs = cast(Mapping[Any, Any], back) if isinstance(back, Mapping) else fields(back) or {}
    sent, got = aliases(type(value))[0], aliases(type(cast(object, back)))[1]
    for name, one in own.items():
        key: Any = name if name in theirs else sent.get(name) or got.get(name)
        if key in theirs and not (own is not value and name.startswith("_")):
            yield name, one, theirs[key], declared.at(got.get(name, name))


@functools.lru_cache(maxsize=1024)
def aliases(cls: type) -> tuple[dict[str, str], dict[str, str]]:
    """The aliases of a model's fields by their names, and the reverse."""
    own = cls.model_fields.items() if issubclass(cls, BaseModel) else ()
    found = {name: alias for name, field in own if (alias := field.serialization_alias or field.alias)}
    return found, {alias: name for name, alias in found.items()}


def _mapping(value: Mapping[Any, Any], back: Any, declared: Declared, is_field: bool, depth: int) -> Change | None:
    if not isinstance(back, Mapping):
        return _first(_members(value, value, back, declared), is_field, depth)
    theirs = cast(Mapping[Any, Any], back)
    if all(type(key) is str and key.isascii() for key in value) and all(type(key) is str for key in theirs):
        if is_field and value.keys() != theirs.keys():
            return Change((), _UNEQUAL)
        parts = ((key, one, theirs[key], declared.at(key)) for key, one in value.items() if key in theirs)
        return _first(parts, is_field, depth)
    if len(value) != len(theirs):
        is_merged = len(from_json(encode(dict.fromkeys(value)))) < len(value)
        problem = "has keys with the same JSON, so only one of them arrives; use strings as keys"
        return Change((), problem) if is_merged else None
    if found := _first(((0, *pair, declared.keys) for pair in zip(value, theirs, strict=True)), is_field, depth):
        return Change((), f"has a key that {found.problem}")
    pairs = zip(value.items(), theirs.values(), strict=True)
    return _first(((0, one, other, declared.at(key)) for (key, one), other in pairs), is_field, depth)


def _listing(value: Any, back: Any, declared: Declared, is_field: bool, depth: int) -> Change | None:
    if isinstance(back, set | frozenset):
        # An item of another class or zone may be equal.
        theirs, inside = {one: one for one in cast(Iterable[Any], back)}, declared.at(None)
        others = (_partner(one, theirs) for one in value)
        return _first(((0, *pair, inside) for pair in zip(value, others, strict=True)), is_field, depth)
    if not isinstance(back, _LISTINGS):
        return None
    if len(value) != len(items := cast("list[Any]", back)):
        return Change((), _UNEQUAL) if is_field else None
    pairs = enumerate(zip(value, items, strict=True))
    return _first(((place, one, other, declared.at(place)) for place, (one, other) in pairs), is_field, depth)


def _partner(item: object, theirs: Mapping[Any, Any]) -> object:
    """The item of a set that was read for this one."""
    with suppress(TypeError):
        if item in theirs:
            return theirs[item]
    if isinstance(item, float):
        return None
    return _ABSENT

"""What a type hint says about each place in a value: which classes it names there, and whether it leaves them open."""

import dataclasses
import functools
from collections import abc
from collections.abc import Iterator
from contextlib import suppress
from types import UnionType
from typing import Annotated, Any, Literal, TypeVar, Union, cast, get_args, get_origin, get_type_hints

from pydantic import BaseModel

PLAIN = frozenset({dict, list, str, int, float, bool, type(None)})
"""The classes that JSON has."""

_DEEPEST = 20
_QUALIFIERS = ("Required", "NotRequired", "ReadOnly", "Final")


class Declared:
    """The type of one place. Without any hint, it stands for a receiver whose type is not known."""

    def __init__(self, *hints: Any) -> None:
        self.is_known = bool(hints)
        self.has_validator = False
        """Whether the place itself, and not a class, has a function that may convert its value."""
        self._members = [member for hint in hints for member in self._flattened(hint, _DEEPEST)]
        self.is_untyped = any(member is Any or member is object for member in self._members)
        self.classes: list[type] = [cls for one in self._members if isinstance(cls := get_origin(one) or one, type)]
        self._has_positions = any(issubclass(cls, tuple) and cls is not tuple for cls in self.classes) or any(
            get_origin(one) is tuple and ... not in get_args(one) for one in self._members
        )
        self._inside: dict[object, Declared] = {}

    @property
    def keys(self) -> "Declared":
        """The type of the keys of a dictionary here."""
        return self._child(...)

    def at(self, key: object) -> "Declared":
        """The type of the item, the value or the field with this position, key or name."""
        is_special = key in self._names if isinstance(key, str) else self._has_positions and type(key) is int
        return self._child(key if is_special else None)

    @functools.cached_property
    def may_mistake_plain(self) -> bool:
        """Whether a union here or inside has a class of JSON beside another one, as `set[int] | list[int]` has."""
        return any(_is_mixed(one.classes) for one in self._places)

    @property
    def may_be_ambiguous(self) -> bool:
        """Whether two classes here or inside may have the same JSON. A subclass may be defined at any time."""
        return self.may_mistake_plain or any(
            one.twins(cls) or one.subclasses(cls) for one in self._places for cls in one.classes
        )

    @functools.cached_property
    def rivals_of_plain(self) -> list[Any]:
        """The members of a union here that are no classes of JSON."""
        return [] if self.is_untyped else [one for one in self._members if (get_origin(one) or one) not in PLAIN]

    def subclasses(self, cls: type) -> list[type]:
        """All subclasses of a model or a dataclass that is declared here."""
        is_record = cls is not BaseModel and (BaseModel in cls.__mro__ or dataclasses.is_dataclass(cls))
        found: list[type] = type.__subclasses__(cast(Any, cls)) if is_record and cls in self.classes else []
        for one in found:
            found.extend(type.__subclasses__(one))
        return found

    def twins(self, cls: type) -> list[type]:
        """The other records of a union here whose fields have the same names as those of this class."""
        names = len(self.classes) > 1 and _fields(cls).keys()
        return [one for one in self.classes if one is not cls and _fields(one).keys() == names] if names else []

    @functools.cached_property
    def _names(self) -> frozenset[str]:
        return frozenset(name for cls in self.classes for name in _fields(cls))

    @functools.cached_property
    def _places(self) -> list["Declared"]:
        """Each type that occurs here or inside, once."""
        found: list[Declared] = [self]
        seen: dict[str, Declared] = {}
        for one in found:
            if (name := repr(one._members)) not in seen:
                seen[name] = one
                positions = range(max((len(get_args(member)) for member in one._members), default=0))
                found.extend(map(one.at, (None, *one._names, *positions)))
        return list(seen.values())

    def _child(self, key: object) -> "Declared":
        if (child := self._inside.get(key)) is None:
            child = self._inside[key] = Declared(*(hint for one in self._members for hint in _inside(one, key)))
        return child

    def _flattened(self, hint: Any, depth: int) -> Iterator[Any]:
        origin, arguments = get_origin(hint), get_args(hint)
        inner: tuple[Any, ...]
        if origin is Annotated:
            self.has_validator |= any(hasattr(one, "func") for one in arguments[1:])
            inner = arguments[:1]
        elif origin in (Union, UnionType) or getattr(origin, "_name", None) in _QUALIFIERS:
            inner = arguments
        elif origin is Literal:
            inner = tuple(map(type, arguments))
        elif isinstance(hint, TypeVar):
            # The arguments of a generic class are not followed, so the type is not known.
            inner = ()
        elif not isinstance(hint, type) and (target := _aliased(hint)):
            inner = (target,)
        else:
            yield type(None) if hint is None else hint
            return
        for one in inner if depth else ():
            yield from self._flattened(one, depth - 1)


def declared(hint: Any) -> Declared:
    """Builds a `Declared` once for each type."""
    try:
        return _cached(hint)
    except TypeError:
        return Declared(hint)


@functools.lru_cache(maxsize=1024)
def _cached(hint: Any) -> Declared:
    return Declared(hint)


def _aliased(hint: Any) -> Any:
    """What an alias or a `NewType` stands for."""
    with suppress(NameError):
        return getattr(hint, "__value__", None) or getattr(hint, "__supertype__", None)
    return None


def _is_mixed(classes: list[type]) -> bool:
    return not PLAIN.issuperset(classes) and any(cls in (dict, list, str, int, float) for cls in classes)


def _inside(member: Any, key: object) -> tuple[Any, ...]:
    """The hints of a member's part. The key `...` stands for a dictionary's keys, and `None` for any ordinary part."""
    cls, arguments = get_origin(member) or member, get_args(member)
    if member is Any or member is object:
        return (Any,)
    if not isinstance(cls, type):
        return ()
    if fields := _fields(cls):
        if isinstance(key, int) and issubclass(cls, tuple):
            return tuple(fields.values())[key : key + 1]
        if isinstance(key, str):
            return (fields[key],) if key in fields else ()
        return (Any,) if getattr(cls, "model_config", {}).get("extra") == "allow" else ()
    if issubclass(cls, str | bytes | bytearray) or not issubclass(cls, abc.Iterable | abc.AsyncIterable):
        return ()
    if not arguments:
        return (Any,)
    if issubclass(cls, abc.Mapping):
        return arguments[:1] if key is ... else arguments[1:]
    if cls is tuple and ... not in arguments and isinstance(key, int):
        return arguments[key : key + 1]
    return arguments[:1]


@functools.lru_cache(maxsize=1024)
def _fields(cls: Any) -> dict[str, Any]:
    """The hints of the fields of a model, a dataclass, a `TypedDict` or a named tuple."""
    if BaseModel in cls.__mro__:
        return {name: field.annotation for name, field in cls.model_fields.items()}
    if dataclasses.is_dataclass(cls) or hasattr(cls, "__total__") or hasattr(cls, "_fields"):
        try:
            return get_type_hints(cls, include_extras=True)
        except Exception:
            return dict(getattr(cls, "__annotations__", {}))
    return {}

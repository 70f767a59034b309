"""JSON that names classes, for values that no annotation describes. Only loaded classes are built, never imported.

Plain JSON stands for itself, and any other value is `{"$class": "module:name", "value": ...}`.
"""

import base64
import dataclasses
import functools
import math
import sys
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterator
from datetime import datetime
from enum import Enum
from typing import Any, cast
from zoneinfo import ZoneInfo

from pydantic import BaseModel, TypeAdapter

from .._support.stored_names import stored_module
from . import frameworks, table_rows
from .shapes import Path, dotted
from .values import is_secret

Keeps = Callable[[object, Path, object], bool]
"""Whether a member is written. It gets the object that has the member, the member's path, and its value."""

INTEGERS = range(-(2**63), 2**64)
"""The node stores other integers as strings."""

_CLASS = "$class"
_DEEPEST = 100
_LISTINGS: Any = (tuple, set, frozenset, deque)
_FACTORIES: Any = (int, float, str, list, dict, set)
_MAPPINGS: Any = (dict, OrderedDict, Counter, defaultdict)


class Unpackable(ValueError):
    """A part of a value would not come back. The message names it."""


def pack(value: Any, path: Path, keeps: Keeps | None = None) -> Any:
    """The JSON data for a value. Raises `Unpackable`."""
    cls: type[Any] = type(cast(object, value))
    if value is None or cls in (str, bool) or (cls is int and value in INTEGERS):
        return value
    if cls is float and math.isfinite(value):
        return value
    if len(path) > _DEEPEST:
        raise Unpackable(f"{dotted(path[:4])} contains itself, or is nested too deeply")
    if cls is list:
        return _items(value, path, keeps)
    if cls is dict and _CLASS not in value and all(type(key) is str for key in cast("dict[object, Any]", value)):
        return _members(value, cast("dict[Any, Any]", value), path, keeps)
    return {_CLASS: _name(cls), "value": _content(cls, value, path, keeps)}


def unpack(data: Any) -> Any:
    """Builds the value again. Raises `LookupError` if a class is not loaded, or whatever building it raises."""
    if isinstance(data, list):
        return [unpack(item) for item in cast(list[Any], data)]
    if not isinstance(data, dict):
        return data
    members = cast(dict[str, Any], data)
    if _CLASS not in members:
        return {name: unpack(item) for name, item in members.items()}
    return _built(_find(members[_CLASS]), members["value"])


def fields(value: object) -> dict[str, Any] | None:
    """The fields of a model or a dataclass."""
    if isinstance(value, BaseModel):
        return vars(value) | (value.model_extra or {})
    is_dataclass = dataclasses.is_dataclass(value) and not isinstance(value, type)
    return frameworks.attributes(value) if is_dataclass or frameworks.is_value_class(type(value)) else None


def put(holder: Any, key: Any, value: object) -> None:
    """Assigns an item or an attribute, without validation."""
    if isinstance(holder, frameworks.Keyed):
        holder.put(key, value)
    elif isinstance(holder, dict | list | deque):
        cast(Any, holder)[key] = value
    elif isinstance(holder, BaseModel):
        is_extra = key not in type(holder).model_fields and holder.model_extra is not None
        cast(dict[str, Any], holder.model_extra if is_extra else vars(holder))[key] = value
        holder.model_fields_set.add(key)
    else:
        object.__setattr__(holder, key, value)


def _content(cls: Any, value: Any, path: Path, keeps: Keeps | None) -> Any:
    if cls in (int, float):
        return repr(value)
    if cls in (bytes, bytearray):
        return base64.b64encode(value).decode()
    if cls is datetime and isinstance(value.tzinfo, ZoneInfo) and value.tzinfo.key:
        return {"local": value.replace(tzinfo=None).isoformat(), "zone": value.tzinfo.key, "fold": value.fold}
    if issubclass(cls, Enum):
        return pack(value.value, path, keeps)
    if cls in _MAPPINGS:
        pairs = [[pack(key, path), item] for key, item in _members(value, value, path, keeps).items()]
        factory: Any = getattr(value, "default_factory", None)
        if factory is not None and factory not in _FACTORIES:
            raise Unpackable(f"{dotted(path)} is a defaultdict with a factory of its own")
        return {"items": pairs, "factory": factory and _name(factory)}
    if cls in _LISTINGS or (hasattr(cls, "_make") and tuple in cls.__mro__):
        return {"items": _items(value, path, keeps), "most": getattr(value, "maxlen", None)}
    if not hasattr(value, "__crane_json__") and (own := fields(value)) is not None:
        if table_rows.is_row(value):
            if problem := table_rows.problem(value, None):
                raise Unpackable(f"{dotted(path)} {problem}")
            own = table_rows.columns(value)
        given = sorted(value.model_fields_set) if isinstance(value, BaseModel) else None
        return {"fields": _members(value, own, path, keeps), "given": given}
    try:
        if not is_secret(value) and not isinstance(value, Iterator):
            return _adapter(cls).dump_python(value, mode="json", warnings="error")
    except Exception:
        pass
    raise Unpackable(f"{dotted(path)} is a {cls.__name__}")


def _items(value: Any, path: Path, keeps: Keeps | None) -> list[Any]:
    return [pack(item, (*path, place), keeps) for place, item in enumerate(list(value))]


def _members(holder: object, members: dict[Any, Any], path: Path, keeps: Keeps | None) -> dict[Any, Any]:
    placed = [(key, (*path, str(key)), item) for key, item in list(members.items())]
    return {key: pack(item, at, keeps) for key, at, item in placed if not keeps or keeps(holder, at, item)}


def _built(cls: Any, content: Any) -> Any:
    if cls in (int, float):
        return cls(content)
    if cls in (bytes, bytearray):
        return cls(base64.b64decode(content))
    if _name(cls) == _name(datetime) and "zone" in content:
        return datetime.fromisoformat(content["local"]).replace(tzinfo=ZoneInfo(content["zone"]), fold=content["fold"])
    if issubclass(cls, Enum):
        return cls(unpack(content))
    if cls in _MAPPINGS:
        members = {unpack(key): unpack(item) for key, item in content["items"]}
        factory = [content["factory"] and _find(content["factory"])] if cls.__name__ == "defaultdict" else []
        return cls(*factory, members)
    if cls is deque:
        return deque(unpack(content["items"]), content["most"])
    if any(base in _LISTINGS for base in cls.__mro__):
        return getattr(cls, "_make", cls)(unpack(content["items"]))
    if not (isinstance(content, dict) and "fields" in content):
        return _adapter(cls).validate_python(content)
    return _record(cls, cast(dict[str, Any], content))


def _record(cls: Any, content: dict[str, Any]) -> Any:
    """Leaves out validators and constructors, which have run when the original was made."""
    members = {name: unpack(item) for name, item in content["fields"].items()}
    if table_rows.is_table(cls):
        # Only its constructor makes it known to SQLAlchemy, and validates nothing.
        return cls(**members)
    if issubclass(cls, BaseModel):
        model = cls.model_construct(_fields_set=set(content["given"]), **members)
        # The constructor prefers aliases, and one may be the name of another field.
        vars(model).update({name: item for name, item in members.items() if name in cls.model_fields})
        return model
    if not (dataclasses.is_dataclass(cls) or frameworks.is_value_class(cls)):
        raise LookupError(f"{cls.__name__} is no longer a model or a dataclass")
    built: object = object.__new__(cast(Any, cls))
    for field in dataclasses.fields(cls) if dataclasses.is_dataclass(cls) else ():
        if field.name not in members:
            default = None if field.default is dataclasses.MISSING else field.default
            members[field.name] = default if field.default_factory is dataclasses.MISSING else field.default_factory()
    for name, item in members.items():
        object.__setattr__(built, name, item)
    return built


@functools.lru_cache(maxsize=256)
def _adapter(cls: type[Any]) -> TypeAdapter[Any]:
    return TypeAdapter(cls)


def _name(cls: type) -> str:
    return f"{stored_module(cls)}:{cls.__qualname__}"


def _find(name: str) -> Any:
    module, _, qualified = name.partition(":")
    found: object = sys.modules.get(module)
    for part in qualified.split("."):
        found = getattr(found, "__dict__", {}).get(part)
    if isinstance(found, type):
        return found
    alike = [cls for cls in _all_classes() if cls.__qualname__ == qualified]
    # A class inside a function exists once for each call of that; the newest belongs to the running attempt.
    if same := [cls for cls in alike if cls.__module__ == module]:
        return same[-1]
    # It has moved, or its module is a script that has another name when it is imported.
    if len(alike) == 1:
        return alike[0]
    raise LookupError(f"the class {module}.{qualified} is not loaded")


def _all_classes() -> list[type]:
    classes: list[type] = [object]
    seen = {id(object)}
    for cls in classes:
        new = [one for one in type.__subclasses__(cls) if id(one) not in seen]
        seen.update(map(id, new))
        classes += new
    return classes

"""Copies of the defaults that a workflow passes to `ctx.state`. A default may be a constant, which all runs share."""

import copy
from collections import deque
from collections.abc import Iterable, Mapping
from types import MappingProxyType, ModuleType
from typing import Any, TypeVar, cast

from pydantic import BaseModel

from .packing import fields

T = TypeVar("T")

_COLLECTIONS = (Mapping, list, tuple, set, frozenset, deque)


def copy_of(default: T) -> T:
    """Returns a deep copy with the same classes. It shares only what is no data: a lock, a client, an `object()`."""
    memo: dict[int, Any] = {}
    _prepare(default, memo, {})
    return copy.deepcopy(default, memo)


def _prepare(value: Any, memo: dict[int, Any], seen: dict[int, object]) -> None:
    """Tells `deepcopy`, through its memo, what to use for the parts that it cannot copy."""
    if (key := id(value)) in seen:
        return
    seen[key] = value
    if _is_data(value) or not (_is_resource(value) or _can_copy(value, dict(memo))):
        for part in _parts(value):
            _prepare(part, memo, seen)
    if isinstance(value, MappingProxyType):
        memo[key] = MappingProxyType(copy.deepcopy(dict(cast(Mapping[Any, Any], value)), memo))
    elif _has_keys_as_attributes(value) and not _can_copy(value, dict(memo)):
        _copy_by_items(value, memo)
    elif type(value) is object or not (_is_data(value) or _can_copy(value, dict(memo))):
        memo[key] = value


def _copy_by_items(value: Any, memo: dict[int, Any]) -> None:
    """Copies a dictionary that takes the names for which `deepcopy` asks as keys."""
    memo[id(value)] = made = value.__new__(value.__class__)
    made.__dict__.update(copy.deepcopy(value.__dict__, memo))
    made.update(copy.deepcopy(dict[Any, Any](value), memo))


def _is_data(value: object) -> bool:
    return isinstance(value, _COLLECTIONS) or fields(value) is not None


def _is_resource(value: object) -> bool:
    """Whether it is a client, a connection or a module, which must not be taken apart."""
    return isinstance(value, ModuleType) or any(hasattr(type(value), name) for name in ("close", "aclose", "acquire"))


def _has_keys_as_attributes(value: object) -> bool:
    return hasattr(type(value), "__getattr__") and isinstance(value, dict)


def _parts(value: Any) -> list[object]:
    if _has_keys_as_attributes(value):
        # An older pydantic asks for an attribute in `isinstance`.
        return list(value.values())
    private: dict[str, object] = (value.__pydantic_private__ or {}) if isinstance(value, BaseModel) else {}
    attributes: dict[str, object] = {**getattr(value, "__dict__", {}), **(fields(value) or {}), **private}
    if isinstance(value, Mapping):
        return [*attributes.values(), *cast(Mapping[Any, object], value).values()]
    return [*attributes.values(), *(cast(Iterable[object], value) if isinstance(value, _COLLECTIONS) else ())]


def _can_copy(value: object, memo: dict[int, Any]) -> bool:
    try:
        copy.deepcopy(value, memo)
    except Exception:
        return False
    return True

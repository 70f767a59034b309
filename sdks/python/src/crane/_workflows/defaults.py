"""Copies of the defaults that a workflow passes to `ctx.state`. A default may be a constant, which all runs share."""

import copy
from collections import deque
from collections.abc import Iterable, Mapping
from types import MappingProxyType
from typing import Any, TypeVar, cast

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
    is_root, seen[key] = not seen, value
    if is_root or _is_data(value):
        for part in _parts(value):
            _prepare(part, memo, seen)
    if isinstance(value, MappingProxyType):
        memo[key] = MappingProxyType(copy.deepcopy(dict(cast(Mapping[Any, Any], value)), memo))
    elif type(value) is object or not (_is_data(value) or _can_copy(value, dict(memo))):
        memo[key] = value


def _is_data(value: object) -> bool:
    return isinstance(value, _COLLECTIONS) or fields(value) is not None


def _parts(value: Any) -> list[object]:
    private: dict[str, object] = getattr(value, "__pydantic_private__", None) or {}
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

"""NaN and infinity in the arguments of an approval. JSON has neither, and `null` would mislead the person."""

import math
from collections import deque
from collections.abc import Mapping
from decimal import Decimal
from typing import Any, cast

from pydantic import RootModel

from .identity import fields_of, sources_of

_DEEPEST = 100


def word_for(value: object) -> str | None:
    """The word for a float that is not finite, and `None` for any other value."""
    if not isinstance(value, float) or math.isfinite(value):
        return None
    return "NaN" if math.isnan(value) else "Infinity" if value > 0 else "-Infinity"


def with_words(value: Any, data: Any) -> Any:
    """The JSON data that was written from a value, with a word wherever it has `null` for a number."""
    if isinstance(value, RootModel):
        value = cast("RootModel[Any]", value).root
    if data is None:
        return word_for(value)
    if isinstance(data, list):
        items = cast(list[Any], data)
        return list(map(with_words, sources_of(value, len(items)), items))
    if not isinstance(data, dict):
        return data
    sources = {str(name): item for name, item in _members(value).items()}
    return {name: with_words(sources.get(name), item) for name, item in cast(dict[str, Any], data).items()}


def has_nan(value: object) -> bool:
    """Whether NaN is in a value, or anywhere in its collections and records."""
    return _has_nan(value, set(), _DEEPEST)


def _has_nan(value: Any, seen: set[int], depth: int) -> bool:
    if isinstance(value, float | Decimal):
        return value.is_nan() if isinstance(value, Decimal) else math.isnan(value)
    if isinstance(value, str | bytes | int | None) or id(value) in seen or not depth:
        return False
    seen.add(id(value))
    is_collection = isinstance(value, list | tuple | set | frozenset | deque)
    items = cast("list[Any]", value) if is_collection else _members(value).values()
    return any(_has_nan(item, seen, depth - 1) for item in items)


def _members(value: Any) -> Mapping[Any, Any]:
    if isinstance(value, Mapping):
        return cast(Mapping[Any, Any], value)
    return dict(fields_of(value, has_defaults=True))

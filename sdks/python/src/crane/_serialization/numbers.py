"""Integers that the record would change: the node stores one above 64 bits as a string, and `float` makes 3.0 of 3."""

import re
from collections.abc import Iterator
from typing import Any, cast

from pydantic_core import from_json

from .packing import INTEGERS, fields, put
from .plain import may_have_long_integer
from .shapes import Path
from .values import encode_plain, parts

ADVICE = "an integer above 64 bits, which Crane stores as a string; convert it with str() and int()"

_QUOTED = re.compile(rb'(?<!\\)"(-?[1-9]\d{18,999})"(?!:)')


def long_integer(data: bytes, root: Path) -> Path | None:
    """The place of the first integer in some JSON that the node stores as a string."""
    return next(_long_integers(from_json(data), root), None) if may_have_long_integer(data) else None


def as_stored(data: bytes) -> bytes:
    """JSON as the node keeps it."""
    return encode_plain(_as_stored(from_json(data))) if may_have_long_integer(data) else data


def unquoted(data: bytes) -> Iterator[bytes]:
    """For each string in stored JSON that may have been such an integer, the JSON with that integer."""
    for found in _QUOTED.finditer(data):
        if int(found[1]) not in INTEGERS:
            yield data[: found.start()] + found[1] + data[found.end() :]


def with_integers(value: Any, source: Any) -> Any:
    """The value with an integer in place of each float for which `source` has an equal one. It is changed in place."""
    if type(value) is float:
        return source if type(source) is int and source == value else value
    if isinstance(value, str | int | None | set | frozenset):
        return cast(Any, value)
    theirs = {str(key): one for key, one in (fields(source) or dict(parts(source))).items()}
    pairs = [(key, one, with_integers(one, theirs.get(str(key)))) for key, one in parts(value)]
    changed = [(key, new) for key, old, new in pairs if new is not old]
    if changed and isinstance(value, tuple):
        return getattr(cast(Any, value), "_make", tuple)([new for _, _, new in pairs])
    for key, new in changed:
        put(value, key, new)
    return value


def _as_stored(data: Any) -> Any:
    if isinstance(data, list):
        return [_as_stored(item) for item in cast(list[Any], data)]
    if isinstance(data, dict):
        return {name: _as_stored(item) for name, item in cast(dict[str, Any], data).items()}
    return str(data) if isinstance(data, int) and data not in INTEGERS else data


def _long_integers(data: Any, path: Path) -> Iterator[Path]:
    if type(data) is int and data not in INTEGERS:
        yield path
    for key, one in parts(data):
        yield from _long_integers(one, (*path, key))

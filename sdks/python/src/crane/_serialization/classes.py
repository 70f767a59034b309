"""Names the parts of a value that are not plain JSON, for a receiver whose type only the node knows."""

from collections import deque
from collections.abc import Iterator
from typing import Any, cast
from urllib.parse import quote

from pydantic import BaseModel, RootModel

from .declared import PLAIN
from .plain import round_trip
from .values import encode, parts

_DEEPEST = 100
_MOST_BYTES = 4000
"""Of the list as a header has it."""

_Path = tuple[str | int, ...]


def classes_of(value: object) -> list[dict[str, Any]]:
    """The `path` and the `class` of the outermost such parts. One item of a list stands for all of its class."""
    if type(value) in (dict, list) and round_trip(cast(Any, value)) is not None:
        return []
    found: dict[object, dict[str, Any]] = {}
    room = _MOST_BYTES
    for path, name in _classes(value):
        place = (name, *(key if isinstance(key, str) else None for key in path))
        if place not in found:
            part = {"path": path, "class": name}
            if (room := room - len(quote(b"[%b]" % encode(part), safe=""))) < 0:
                break
            found[place] = part
    return list(found.values())


def _classes(value: object) -> Iterator[tuple[_Path, str]]:
    """Goes through a value level by level. What contains itself is refused where it is encoded."""
    waiting = deque[tuple[_Path, Any]]([((), value)])
    seen = set[int]()
    while waiting:
        path, part = waiting.popleft()
        kind = type(cast(object, part))
        # A number of numpy arrives as an equal number.
        if kind not in PLAIN and getattr(part, "shape", None) != ():
            yield path, kind.__name__
        elif kind is dict and any(type(key) is not str for key in part):
            yield path, "dict with keys that are not strings"
        if len(path) < _DEEPEST and id(part) not in seen and not hasattr(part, "__crane_json__"):
            seen.add(id(part))
            waiting.extend(((*path, *keys), one) for keys, one in _inside(part))


def _inside(value: Any) -> Iterator[tuple[_Path, Any]]:
    """What is directly inside a value, under the keys that its JSON has."""
    is_root, is_mapping = isinstance(value, RootModel), isinstance(value, dict)
    kind = type(cast(object, value))
    fields = kind.model_fields if issubclass(kind, BaseModel) else {}
    for key, one in parts(value):
        alias = key in fields and fields[key].serialization_alias
        yield () if is_root else (alias or (str(key) if is_mapping else key),), one

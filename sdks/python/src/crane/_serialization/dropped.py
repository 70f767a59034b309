"""Finds the fields of some JSON data that other data lacks."""

from collections.abc import Iterator
from typing import Any, cast

from .shapes import Path


def missing(before: Any, after: Any, path: Path = ()) -> Iterator[Path]:
    """The places of the members that only `before` has."""
    if before == after or type(before) is not type(after):
        return
    if isinstance(before, dict):
        for name, value in cast(dict[str, Any], before).items():
            yield from missing(value, after[name], (*path, name)) if name in after else [(*path, name)]
    elif isinstance(before, list):
        for place, (old, new) in enumerate(zip(cast(list[Any], before), after, strict=False)):
            yield from missing(old, new, (*path, place))


def has(data: Any, path: Path) -> bool:
    """Whether there is a member at a place. Any item of a list will do, since items move."""
    if not path:
        return True
    if isinstance(path[0], int):
        return isinstance(data, list) and any(has(item, path[1:]) for item in cast(list[Any], data))
    return isinstance(data, dict) and path[0] in data and has(data[path[0]], path[1:])

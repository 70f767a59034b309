"""Finds a private attribute of a model that its JSON does not bring back, although pydantic's `==` compares it."""

import functools
from collections.abc import Callable, Iterator
from typing import Any

from . import frameworks
from .comparison import Change, is_equal
from .shapes import Layout, Path
from .values import parts

_PROBLEM = "is a private attribute, and arrives with its initial value; make it a field, or compute it from the fields"


def lost_attribute(layout: Layout, value: object, back: object, read_again: Callable[[], object]) -> Change | None:
    """The first such attribute. One that differs between any two reads, such as a new id or a client, is none."""
    if not any(getattr(record.cls, "__private_attributes__", None) for record in layout.records):
        return None
    again = functools.cache(lambda: dict(_attributes(read_again(), ())))
    arrived = dict(_attributes(back, ()))
    for path, one in _attributes(value, ()):
        if path in arrived and not is_equal(one, arrived[path]) and is_equal(arrived[path], again().get(path)):
            return Change(path, _PROBLEM)
    return None


def _attributes(value: object, path: Path) -> Iterator[tuple[Path, object]]:
    """A framework answers for its own classes, and a set has no order by which to pair its items."""
    private: dict[str, Any] | None = getattr(value, "__pydantic_private__", None)
    if private and not frameworks.is_theirs(value):
        yield from (((*path, name), one) for name, one in private.items())
    for key, one in () if isinstance(value, set | frozenset) else parts(value):
        yield from _attributes(one, (*path, key))

"""Finds where a receiver cannot tell which class was sent, because several have the same JSON.

The sender of a signal or an answer does not know the type, and the wait has only the JSON.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any, cast

from pydantic import RootModel
from pydantic_core import from_json

from .comparison import Change, aliases, named
from .declared import PLAIN, Declared
from .packing import fields
from .values import encode, parts

Read = Callable[[Any, bytes], object]
"""Reads JSON as a type."""


def ambiguities(value: object, data: Any, known: Declared, read: Read) -> Iterator[Change]:
    """The places at which `value`, which was read from the decoded JSON `data`, may have been sent as another class."""
    for hint, advice in _rivals(value, data, known):
        with suppress(Exception):
            other = read(hint, encode(data))
            if type(other) not in PLAIN and from_json(encode(other)) == data:
                got, sent = named(type(value)), named(type(other))
                yield Change((), f"is read as {got}, but may have been sent as {sent}; {advice}")
    for key, one, its_data in _inside(value, data):
        for found in ambiguities(one, its_data, known.at(key), read):
            yield Change((key, *found.path), found.problem)


def _rivals(value: object, data: Any, known: Declared) -> Iterator[tuple[Any, str]]:
    """The other types that may have written the data, each with its remedy."""
    if (kind := type(value)) in PLAIN:
        if value is not None and kind in known.classes:
            yield from ((hint, "declare one of the two types") for hint in known.rivals_of_plain)
        return
    yield from ((twin, "give each class a Literal field as a tag") for twin in known.twins(kind))
    # Members that the class ignores are usual in a webhook, so they count only if they are those of a subclass.
    if (subclasses := known.subclasses(kind)) and isinstance(data, dict):
        if cast(dict[str, Any], data).keys() - from_json(encode(value)).keys():
            yield from ((one, "declare that class, or convert the value before you send it") for one in subclasses)


def _inside(value: Any, data: Any) -> Iterator[tuple[Any, object, Any]]:
    """What is directly inside a value: the key, the part, and the part's JSON."""
    if isinstance(value, RootModel):
        yield "root", cast("RootModel[Any]", value).root, data
    elif (own := fields(value)) is not None:
        written = aliases(type(cast(object, value)))[0]
        for name, one in own.items() if isinstance(data, dict) else ():
            key = next((key for key in (written.get(name), name) if key in data), None)
            yield name, one, data[key] if key else _json_of(one)
    elif items := list(parts(value)):
        theirs = [one for _, one in parts(data)]
        is_in_order = len(theirs) == len(items) and not isinstance(value, set | frozenset)
        if isinstance(value, dict) and all(key in data for key, _ in items):
            yield from ((key, one, data[key]) for key, one in items)
        else:
            yield from ((key, one, theirs[at] if is_in_order else _json_of(one)) for at, (key, one) in enumerate(items))


def _json_of(value: object) -> Any:
    """Stands in for the data of a part whose place in the JSON is not known. A scalar there may be a default."""
    with suppress(Exception):
        return None if type(value) in PLAIN - {dict, list} else from_json(encode(value))
    return None

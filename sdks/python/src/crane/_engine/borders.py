"""Whether a value arrives as it was sent. Each value that another function reads from JSON passes `change`.

The sender asks, since only it has the value. The answer is the message of a `changed_value`, and never alters the JSON.
"""

from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any

from pydantic_core import from_json

from .._serialization import numbers, table_rows
from .._serialization.comparison import Change, difference
from .._serialization.declared import Declared, declared
from .._serialization.outputs import Output
from .._serialization.packing import fields
from .._serialization.plain import round_trip
from .._serialization.shapes import Path
from .._serialization.values import encode, parts, well_formed
from .lenient_outputs import Lenient, general
from .recorded_outputs import Unfit, not_plain, output_of
from .scope import current

UNKNOWN: Any = object()
"""The type of a receiver that the sender does not know. Only what no type could restore counts as a change then."""

_ANYONE = Declared()


def change(
    what: str, root: Path, value: object, hint: Any, data: bytes | None = None, *, must_fit: bool = False
) -> str | None:
    """What to say if a receiver gets another value. `hint` is its type, an `Output` or `UNKNOWN`.

    `data` is the JSON, if a type has written it. Plain JSON is not read back, so the sender runs no validator for it,
    unless it `must_fit`: a receiver that does not refuse such data takes it as plain JSON.
    """
    try:
        known = _ANYONE if hint is UNKNOWN else declared(hint.hint if isinstance(hint, Output) else hint)
        is_safe = _is_plain(value) and not known.may_mistake_plain
        if is_safe and (known.is_untyped or not must_fit):
            return None
        with _outside_of_runs():
            stored = numbers.as_stored(data or encode(value))
            if hint is UNKNOWN or hint is Any:
                return _said(what, root, difference(value, from_json(stored), known))
            output = hint if isinstance(hint, Output) else output_of(hint)
            back = Lenient(what, output).read(stored)
            found = None if is_safe else difference(value, back, known)
            return found and _explained(what, root, value, output, stored, found)
    except Unfit as unfit:
        return f"the {root[0]} of {what} {unfit.advice}" if must_fit else None
    except Exception:
        # Whatever else fails here is refused where the value is written or read.
        return None


def input_change(what: str, given: Mapping[str, Any], hint_of: Callable[[str], Any]) -> str | None:
    """The first change among the arguments of a call or a run."""
    found = (change(what, ("input", name), value, hint_of(name)) for name, value in given.items())
    return next(filter(None, found), None)


def ambiguity(what: str, value: object, hint: Any) -> str | None:
    """What a receiver can say of a value whose sender has not known the type: that another class has the same JSON."""
    if declared(hint).has_twins:
        with suppress(Exception), _outside_of_runs():
            for path, got, other in _twins(value, declared(hint), ("data",)):
                problem = f"is read as a {got.__name__}, but may have been sent as a {other.__name__}"
                return f"{general(path)} of {what} {problem}; give each class a Literal field as a tag"
    return None


def _explained(what: str, root: Path, value: object, output: Output, data: bytes, found: Change) -> str | None:
    """Tells validators that convert a value twice from those that only convert what they have not seen before."""
    if output.restorer and not table_rows.occur_in(output.layout):
        returns = Lenient(what, output)
        if problem := returns.validated_again(value, data, root):
            return f"the {root[0]} of {what} {problem}"
        with suppress(Exception):
            if not difference(value, returns.read_validated(data), declared(output.hint)):
                return None
    return _said(what, root, found)


def _said(what: str, root: Path, found: Change | None) -> str | None:
    return found and f"{general((*root, *found.path))} of {what} {found.problem}"


def _is_plain(value: Any) -> bool:
    if type(value) is str:
        return well_formed(value) == value
    return round_trip(value) is not None if type(value) in (dict, list) else not not_plain(value, ())


def _twins(value: object, known: Declared, path: Path) -> Iterator[tuple[Path, type, type]]:
    for other in known.twins(type(value)):
        data = encode(value)
        with suppress(Exception):
            if encode(output_of(other).reader.validate_json(data)) == data:
                yield path, type(value), other
    inside: Iterable[tuple[Any, Any]] = (fields(value) or {}).items() or parts(value)
    for key, one in inside:
        yield from _twins(one, known.at(key), (*path, key))


@contextmanager
def _outside_of_runs() -> Generator[None, None, None]:
    """A validator that reads the clock or draws an id must not add to the sender's record."""
    token = current.set(None)
    try:
        yield
    finally:
        current.reset(token)

"""Values in the form that the API accepts: JSON and durations."""

import copy
import dataclasses
import math
import re
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from pathlib import PurePath
from typing import Any, Literal, TypedDict, cast

from pydantic import BaseModel
from pydantic_core import to_json

Duration = float | timedelta | str
"""Seconds, a `timedelta`, or a string as in plans, such as "10m"."""

Priority = Literal["high", "normal", "low"]
"""When places are short, the runs of one tenant get turns of 16, 4 and 1."""


class Approvers(TypedDict, total=False):
    """Who may decide an approval. Everybody else gets 403, even with the role `admin`."""

    groups: Sequence[str]
    """The token must be in one of these groups."""
    not_submitter: bool
    """Whether the token that has started the run is excluded."""


MASK = "**********"
"""What pydantic writes in place of a secret."""

BINARY_BYTES = "has binary bytes, which JSON cannot hold; use a crane.File, or base64 for a few of them"

_PART = r"([0-9]+(?:\.[0-9]+)?)(ms|s|m|h|d)"
_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
_SEQUENCES = (list, tuple, set, frozenset, deque)


def duration(value: Duration) -> str:
    """Formats a duration for the API."""
    if isinstance(value, str):
        return value
    return f"{math.ceil(seconds(value) * 1000)}ms"


def seconds(value: Duration) -> float:
    """The length of a duration. Raises `ValueError` or `TypeError` for a value that is none."""
    if isinstance(value, timedelta):
        return max(0.0, value.total_seconds())
    if not isinstance(value, str):
        advice = 'use a finite number of seconds, a timedelta, or a string such as "10m"'
        if not hasattr(value, "__float__"):
            until = "; for a deadline in a workflow, use `deadline - ctx.now()`" if hasattr(value, "tzinfo") else ""
            raise TypeError(f"invalid duration {value!r}; {advice}{until}")
        if math.isnan(value) or value == math.inf:
            raise ValueError(f"invalid duration {value}; {advice}")
        return max(0.0, value)
    if not re.fullmatch(f"(?:{_PART})+", value):
        raise ValueError(f'invalid duration "{value}"; use 500ms, 5s, 1m30s, 2h or 3d, or a number of seconds')
    return sum(float(number) * _UNITS[unit] for number, unit in re.findall(_PART, value))


def start_time(delay: Duration | None, at: datetime | None) -> dict[str, object]:
    """The members of a request that make a run start later."""
    if delay is not None and at is not None:
        raise ValueError("a run has both delay and at; remove one of the two options")
    if at is not None and not (isinstance(cast(object, at), datetime) and at.utcoffset() is not None):
        raise ValueError(f"invalid at {at!r}; use a datetime with a time zone, or delay= for a duration")
    # A time that has passed gives a run without a delay, so a negative duration does, too.
    return present(delay=duration(delay) if delay is not None and seconds(delay) else None, at=at and at.isoformat())


def encode(value: object, serializer: Any = None) -> bytes:
    """Encodes a value as JSON, including models, dataclasses, dates and arrays, by pydantic's `serializer` if given.

    NaN and infinity become null, and unpaired surrogates U+FFFD.
    """
    try:
        data = _encode(value, serializer)
    except ValueError as error:
        if "invalid utf-8" in str(error).lower():
            raise ValueError(f"it {BINARY_BYTES}") from None
        if "surrogates not allowed" not in str(error):
            raise
        return _encode(_repaired(value, set()), serializer)
    # In a key of a declared dictionary, pydantic replaces each of the three bytes of a surrogate.
    if serializer and "\ufffd\ufffd\ufffd".encode() in data:
        try:
            return _encode(_repaired(value, set()), serializer)
        except ValueError:
            return data
    return data


def encode_plain(value: object) -> bytes:
    """Like `encode`, and faster, for a value that consists of nothing but JSON's own types."""
    try:
        return to_json(value)
    except ValueError:
        return encode(value)


def _encode(value: object, serializer: Any) -> bytes:
    if serializer:
        return serializer.to_json(value, by_alias=True, warnings=False, fallback=plain)
    return to_json(value, by_alias=True, inf_nan_mode="null", fallback=plain)


def plain(value: Any) -> object:
    """Converts files, and the numbers and arrays of numpy and its like. Raises `ValueError` for all other objects."""
    if is_secret(value):
        return MASK
    if hasattr(value, "__crane_json__"):
        return value.__crane_json__()
    if not hasattr(value, "tolist"):
        raise ValueError(f"Unable to serialize unknown type: {type(cast(object, value))}")
    return value.tolist()


def is_secret(value: object) -> bool:
    """Whether the value has one of pydantic's secret types."""
    return hasattr(value, "get_secret_value")


def well_formed(text: str) -> str:
    """Replaces each unpaired surrogate with U+FFFD."""
    return text if text.isascii() else text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def parts(value: Any) -> Iterable[tuple[Any, Any]]:
    """The keys and values of what is directly inside a container, a model or a dataclass."""
    if isinstance(value, dict):
        return cast(dict[Any, Any], value).items()
    if isinstance(value, _SEQUENCES):
        return enumerate(cast(Iterable[Any], value))
    if isinstance(value, BaseModel):
        excluded = {name for name, field in type(value).model_fields.items() if field.exclude}
        fields = vars(value) | (value.model_extra or {})
        return [(name, item) for name, item in fields.items() if name not in excluded]
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return [(field.name, getattr(value, field.name, None)) for field in dataclasses.fields(value)]
    return ()


def _repaired(value: Any, inside: set[int]) -> Any:
    """Copies the parts of a value that have unpaired surrogates."""
    if isinstance(value, str | PurePath):
        text = well_formed(str(value))
        return value if text == str(value) else type(value)(text) if isinstance(value, PurePath) else text
    if isinstance(value, Iterator):
        # The first attempt has used it up.
        raise ValueError("a string has an unpaired surrogate beside an iterator; use a list in place of the iterator")
    if id(value) in inside:
        return value
    inside.add(id(value))
    before = list(parts(value))
    after = [(_repaired(key, inside), _repaired(item, inside)) for key, item in before]
    inside.discard(id(value))
    if all(old[0] is new[0] and old[1] is new[1] for old, new in zip(before, after, strict=True)):
        return value
    if isinstance(value, dict):
        return dict(after)
    if isinstance(value, _SEQUENCES):
        kind: Any = type(cast(object, value))
        return getattr(kind, "_make", kind)(item for _, item in after)
    value = copy.copy(value)
    extra: dict[str, Any] = getattr(value, "model_extra", None) or {}
    for (name, _), (new_name, item) in zip(before, after, strict=True):
        if name in extra:
            del extra[name]
            extra[new_name] = item
        else:
            object.__setattr__(value, name, item)
    return value


def present(**members: object) -> dict[str, object]:
    """Returns the members that have a value."""
    return {name: value for name, value in members.items() if value is not None}

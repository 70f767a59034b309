"""Values in the form that the API accepts: JSON and durations."""

import math
from datetime import timedelta

from pydantic_core import to_json

Duration = float | timedelta | str
"""Seconds, a `timedelta`, or a string as in plans, such as "10m"."""


def duration(value: Duration) -> str:
    """Formats a duration for the API."""
    if isinstance(value, str):
        return value
    seconds = value.total_seconds() if isinstance(value, timedelta) else value
    return f"{max(0, math.ceil(seconds * 1000))}ms"


def encode(value: object) -> bytes:
    """Encodes a value as JSON, including models, dataclasses and dates. NaN and infinity become null."""
    return to_json(value, by_alias=True, inf_nan_mode="null")


def present(**members: object) -> dict[str, object]:
    """Returns the members that have a value."""
    return {name: value for name, value in members.items() if value is not None}

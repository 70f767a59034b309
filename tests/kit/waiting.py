"""Waiting for a state that has no event."""

import time
from collections.abc import Callable
from typing import TypeVar, cast

T = TypeVar("T")

PATIENCE = 120
"""The seconds after which any wait fails. Only a failing test waits so long."""


def eventually(
    look: Callable[[], T | None],
    explain: Callable[[], object] | None = None,
    *,
    holds: Callable[[T], object] = bool,
    pause: float = 0.2,
    patience: float = PATIENCE,
) -> T:
    """Returns the first value of `look` that is true, or that `holds` accepts.

    A failure shows the last value, and what `explain` returns. The pauses grow to `pause` seconds, so that a short
    wait ends soon and a long one costs little.
    """
    began = time.monotonic()
    while not holds(value := cast(T, look())):
        waited = time.monotonic() - began
        if waited >= patience:
            explanation = f"\n{explain()}" if explain else ""
            raise AssertionError(f"still waiting after {patience:g}s; the last value is {value!r}{explanation}")
        time.sleep(min(pause, 0.02 + waited / 4))
    return value

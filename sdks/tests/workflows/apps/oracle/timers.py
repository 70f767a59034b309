"""Real timers of asyncio that fire when the oracle says so. They are set far ahead, and moved when their turn comes."""

import asyncio
import heapq
from contextvars import ContextVar
from typing import Any

FAR_SECONDS = 3000.0
"""Less than the hour above which Crane does not keep a timer."""

label = ContextVar("label", default="")
"""The name of the next timer that this task sets."""


def pending(loop: asyncio.AbstractEventLoop) -> list[tuple[str, Any]]:
    """The handles of the far timers, with their labels. asyncio has no public way to list or to move timers."""
    handles: list[Any] = vars(loop)["_scheduled"]
    # The SDK's own timers inherit the label, but are near.
    near = loop.time() + FAR_SECONDS / 2
    return [(one._context.get(label, ""), one) for one in handles if not one.cancelled() and one.when() > near]


def fire(loop: asyncio.AbstractEventLoop, name: str) -> None:
    """Makes the timer with this label due."""
    for own, handle in pending(loop):
        if own == name:
            handle._when = 0
    heapq.heapify(vars(loop)["_scheduled"])

"""The events of a run, with its text and its progress between them."""

from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import Any

from pydantic import BaseModel

import crane

from .._http.endpoint import path
from .._http.transport import Transport
from .text import Delta, fresh


class Progress(BaseModel):
    """What a running step reported with `Context.progress`."""

    step: str
    attempt: int
    data: Any


async def stream(
    transport: Transport, run_id: str, after: int = 0, on_progress: Callable[[Progress], object] | None = None
) -> "AsyncGenerator[crane.Event | Delta, None]":
    """Yields each event and each piece of text once, until the run ends."""
    seen: dict[str, int] = {}
    async with aclosing(transport.follow(path("runs", run_id, "events"), after)) as frames:
        async for frame in frames:
            if b"id" in frame:
                event = crane.Event.model_validate_json(frame[b"data"])
                if event.type == "step_started":
                    seen.pop(event.step or "", None)
                yield event
            elif frame.get(b"event") == b"step_delta":
                if fresh(delta := Delta.model_validate_json(frame[b"data"]), seen):
                    yield delta
            elif on_progress and frame.get(b"event") == b"step_progress":
                on_progress(Progress.model_validate_json(frame[b"data"]))

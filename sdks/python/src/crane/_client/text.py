"""What models write: text as it comes, and conversations."""

from typing import Any, Literal

from pydantic import BaseModel, Field


class Delta(BaseModel):
    """A piece of the text of a running step. One with `from_` 0 begins an attempt, and replaces the step's text."""

    type: Literal["step_delta"] = "step_delta"
    """Tells it from the events in a stream."""
    step: str
    attempt: int
    from_: int = Field(alias="from")
    """How many characters come before this piece."""
    text: str


class ToolCall(BaseModel):
    """A model's call of a tool."""

    id: str
    name: str
    arguments: Any


class Message(BaseModel):
    """A message of a conversation; `role` is system, user, assistant or tool."""

    role: str
    text: str | None = None
    calls: list[ToolCall] = []
    call_id: str | None = None
    error: bool = False
    files: list[dict[str, Any]] = []
    """The images and documents that go with it."""


def fresh(delta: Delta, seen: dict[str, int]) -> bool:
    """Removes what an earlier connection has sent of a delta, and returns whether anything is left."""
    known = max(0, seen.get(delta.step, 0) - delta.from_)
    delta.text, delta.from_ = delta.text[known:], delta.from_ + known
    seen[delta.step] = delta.from_ + len(delta.text)
    return bool(delta.text)

"""What the node tells the code of a call about that call: its reference, and who has approved it."""

from collections.abc import Mapping
from datetime import datetime
from hashlib import sha256
from typing import Any

from pydantic import BaseModel

from .._errors import Error

Facts = Mapping[str, Any]
"""The member `call` of a task, or the value that comes with the start of a step."""


class Approval(BaseModel):
    """The answer to an approval. It is true unless the timeout has passed and the default says no."""

    approved: bool
    by: str | None = None
    """The name of the person or the token, if there is one."""
    comment: str | None = None
    at: datetime | None = None

    def __bool__(self) -> bool:
        return self.approved


def reference_in(facts: Facts) -> str:
    """The reference of a task. Raises `Error` if its node is of an earlier release."""
    if "reference" not in facts:
        raise Error("this call has no reference, because the node is too old for that; upgrade all nodes")
    return facts["reference"]


def reference_from(text: str) -> str:
    """Makes a reference as the node does."""
    return sha256(text.encode()).hexdigest()[:32]


def approval_in(facts: Facts) -> Approval | None:
    """The approval that the call has waited for."""
    return Approval.model_validate(given) if (given := facts.get("approval")) else None

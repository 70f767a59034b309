"""The task whose code sends a request, which decides how long that request is repeated."""

from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Protocol

from .._errors import ApiError, Error
from .endpoint import Endpoint
from .outages import is_outage


class _Nodes(Protocol):
    current: Endpoint

    def is_for(self, url: str) -> bool: ...


@dataclass(frozen=True, slots=True)
class Caller:
    """The code of a task. Its requests to the worker's server outlast an outage, until the task `is_over`."""

    nodes: _Nodes
    is_over: Callable[[], bool]
    may_repeat: bool = False
    """Whether a replay would repeat its request anyway."""
    run_id: str | None = None

    def outlasts(self, error: Error, sent_bytes: int = 0) -> bool:
        """Whether it waits for the end of this failure. It does not for Crane's own refusals, such as a quota's."""
        is_refusal = isinstance(error, ApiError) and error.error_type != "http_error" and error.status != 503
        return is_outage(error, sent_bytes) and not (is_refusal or self.is_over())


tool_caller = ContextVar[Caller | None]("crane_tool_caller", default=None)
"""Set in a call of a tool."""


lookups: list[Callable[[], Caller | None]] = [tool_caller.get]
"""The ways to find the task of the calling code. The engine puts that for workflows first."""


def caller() -> Caller | None:
    """The task that the calling code belongs to."""
    for lookup in lookups:
        if found := lookup():
            return found
    return None

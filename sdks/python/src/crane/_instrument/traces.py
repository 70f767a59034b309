"""Keeps a replay, and the unwinding of a suspended function, out of the traces of OpenAI Agents."""

from typing import Any

from .._workflows.scope import current
from .imports import replace


def patch_agents(provider: Any) -> None:
    """Patches `agents.tracing.provider`. A span that an attempt leaves open ends in the attempt that gets past it."""

    def on_span_end(tell: Any, processors: Any, span: Any) -> None:
        scope = current.get()
        is_unwinding = scope and scope.attempt.is_over and scope.outcome is None
        if not (is_unwinding or (scope and not scope.call and scope.attempt.is_replaying)):
            tell(processors, span)

    if processors := getattr(provider, "SynchronousMultiTracingProcessor", None):
        replace(processors, "on_span_end", on_span_end)

"""Gives a run one trace in OpenAI Agents, however often it is replayed.

Traces and spans have the same ids in each attempt, and processors hear of each only once. A span that an attempt
leaves open ends in the attempt that gets past it.
"""

import functools
import hashlib
import threading
from collections import OrderedDict
from typing import Any

from .._engine.scope import Scope, current

_MOST_REMEMBERED = 50_000

_told = OrderedDict[str, bool]()
"""The events that this process has passed on; and for each trace, whether another one has reported its beginning."""
_lock = threading.Lock()


def _create_trace(
    create: Any, provider: Any, name: str, trace_id: str | None = None, /, *args: Any, **more: Any
) -> Any:
    if not trace_id and (scope := current.get()):
        trace_id = f"trace_{_stable_id(scope, name)}"
    return create(provider, name, trace_id, *args, **more)


def _create_span(
    create: Any,
    provider: Any,
    span_data: Any,
    span_id: str | None = None,
    parent: Any = None,
    /,
    *args: Any,
    **more: Any,
) -> Any:
    if not span_id and (scope := current.get()):
        above: Any = parent or provider.get_current_span() or provider.get_current_trace()
        if (place := _id_of(above)) not in ("", "no-op"):
            span_id = f"span_{_stable_id(scope, place, span_data.type, getattr(span_data, 'name', ''))[:24]}"
    return create(provider, span_data, span_id, parent, *args, **more)


def _stable_id(scope: Scope, *place: object) -> str:
    """Each attempt of a step does its work anew, and so has its own."""
    with _lock:
        counted = scope.next_id(f"trace {place}")
    text = f"{scope.attempt.task['run_id']} {scope.step} {scope.number if scope.call else 0} {counted}"
    return hashlib.blake2b(text.encode(), digest_size=16).hexdigest()


def _id_of(item: Any) -> str:
    return getattr(item, "span_id", None) or getattr(item, "trace_id", "")


def _tell_once(event: str, tell: Any, processors: Any, item: Any, /, *args: Any, **more: Any) -> None:
    if (scope := current.get()) is None or _is_news(scope, event, item):
        tell(processors, item, *args, **more)


def _is_news(scope: Scope, event: str, item: Any) -> bool:
    is_end = event.endswith("_end")
    if is_end and scope.attempt.is_over and scope.outcome is None:
        return False
    is_replaying = not scope.call and scope.attempt.is_replaying
    # A program may give several traces one id.
    key = _stable_id(scope, event, _id_of(item))
    with _lock:
        if key in _told or (is_end and is_replaying and _told.get(item.trace_id)):
            return False
        _told[key] = True
        if event == "on_trace_start":
            _told[item.trace_id] = is_replaying
        while len(_told) > _MOST_REMEMBERED:
            _told.popitem(last=False)
    return True


HOOKS = {
    "DefaultTraceProvider.create_trace": _create_trace,
    "DefaultTraceProvider.create_span": _create_span,
    **{
        f"SynchronousMultiTracingProcessor.{event}": functools.partial(_tell_once, event)
        for event in ("on_trace_start", "on_trace_end", "on_span_start", "on_span_end")
    },
}
"""The hooks around the methods of `agents.tracing.provider`."""

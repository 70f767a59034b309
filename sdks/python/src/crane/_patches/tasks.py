"""The hooks in asyncio's tasks and coroutines that serve more than one part of the SDK."""

from typing import Any

from .._engine import callers, skipped, timers, unawaited
from .._engine.scope import current
from .._support import frames
from . import abandoned_tasks, task_order


def create_task(original: Any, loop: Any, coro: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Notes the attempt and the rank of a new task, and the code behind one that only waits or calls a step."""
    task = original(loop, coro, *args, **kwargs)
    if scope := current.get():
        abandoned_tasks.adopt(loop, task, scope.attempt)
        task_order.rank(task)
        if scope.attempt.is_over:
            skipped.note_task(task)
    # Hashing a code object takes long, so its name decides.
    if (code := getattr(coro, "cr_code", None)) and code.co_name in ("call_async", "to_thread"):
        callers.note_task(task, coro)
    if timers.is_timed(coro):
        timers.note_maker(loop, task, frames.caller(2))
    return task


def warn_unawaited(original: Any, coro: Any, /) -> None:
    """Hears of each coroutine that is freed without having started, before Python warns of it."""
    scope, frame = current.get(), frames.caller(1).f_back
    # The collector frees what any run has left behind, in the midst of whichever runs then.
    is_of_caller = not abandoned_tasks.is_collecting() and coro.cr_code in unawaited.watched
    if scope and frame and not scope.is_closed and is_of_caller:
        unawaited.report(scope, coro, frame)
    else:
        original(coro)

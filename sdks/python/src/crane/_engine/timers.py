"""The timers of asyncio that the user's code sets in a workflow. They keep its function in memory, and get a place in
the `order` of their scope. Those of installed packages are left alone, and so end with a suspension.
"""

import asyncio
import contextvars
import functools
import time
import weakref
from collections.abc import Callable
from types import CoroutineType, FrameType
from typing import TYPE_CHECKING, Any

from .._support import frames
from .order import Arrival
from .scope import Scope, current
from .warnings import warn

if TYPE_CHECKING:
    from .attempt import Attempt

LONGEST_SECONDS = 3600.0
"""A timer that is further away does not keep a function in memory."""

_ADVICE = "use ctx.sleep instead, or the `timeout` option of a wait, a step or a crane.Approve"
_TIMED = {function.__code__.co_filename for function in (asyncio.sleep, asyncio.wait, asyncio.wait_for)}
# The name and the place of the user's code behind a task of nothing but asyncio, such as `create_task(sleep(5))`.
_makers: "weakref.WeakKeyDictionary[Any, tuple[str, str]]" = weakref.WeakKeyDictionary()


class Timer:
    """One timer. Its handle is the loop's own, so that cancelling works as ever."""

    def __init__(self, scope: Scope, loop: Any, setter: tuple[str, str], delay: float, fire: Callable[[], Any]) -> None:
        self.scope = scope
        self.place = setter[1]
        self.due = time.monotonic() + delay
        self.handle: asyncio.TimerHandle | None = None
        self._name = setter[0]
        self._loop = loop
        self._fire = fire
        self._arrival: Arrival | None = None

    @property
    def is_pending(self) -> bool:
        """Whether it will still fire."""
        return not (self.handle is None or self.handle.cancelled() or self.scope.is_closed)

    def set(self, handle: asyncio.TimerHandle, context: contextvars.Context) -> None:
        """Makes it known to its attempt."""
        self.handle, attempt = handle, self.scope.attempt
        with attempt.host.lock:
            attempt.timers.of_user.append(self)
            if len(attempt.timers.of_user) > attempt.timers.prune_at:
                attempt.timers.of_user = [timer for timer in attempt.timers.of_user if timer.is_pending]
                attempt.timers.prune_at = 16 + 2 * len(attempt.timers.of_user)
            if self._loop is not attempt.host.loop:
                return
            order = attempt.order_of(self.scope)
            deliver = functools.partial(context.run, self._deliver)
            self._arrival = Arrival(self._name, 0, 0, deliver, handle.cancelled, is_due=False)
            order.count(self._arrival)
            if not order.expects(self._name, self._arrival.number):
                return
            order.add(self._arrival)
        attempt.host.idle.watch(attempt)

    def expire(self) -> None:
        """Fires it, or has it wait for its turn."""
        scope, attempt = self.scope, self.scope.attempt
        with attempt.host.lock:
            order = None if scope.is_closed else scope.order
            if waits := bool(order and self._arrival and order.is_contended(self._arrival)):
                assert order and self._arrival
                self._arrival.is_due = True
                order.add(self._arrival)
        if waits and order and order.is_full:
            warn(
                scope,
                "local_timer",
                f"timers such as the one at {self.place} fired too often to be recorded; {_ADVICE}",
            )
        elif not self._arrival and scope.open and not scope.is_closed:
            problem = "fired on a separate event loop during a call, so a replay may swap the timer and the call's end"
            warn(scope, "local_timer", f"the timer at {self.place} {problem}; define the workflow with `async def`")
        if waits:
            attempt.host.idle.watch(attempt)
        else:
            self._deliver()

    def _deliver(self) -> None:
        if (handle := self.handle) and not handle.cancelled():
            self.handle = None
            handle.cancel()
            try:
                self._fire()
            except Exception as error:
                self._loop.call_exception_handler(
                    {"message": f"Exception in a timer at {self.place}", "exception": error}
                )


def keeping(attempt: "Attempt") -> bool:
    """Whether a timer keeps the function in memory. The caller holds the lock."""
    latest = time.monotonic() + LONGEST_SECONDS
    return any(timer.is_pending and timer.due <= latest for timer in attempt.timers.of_user)


def drop(attempt: "Attempt") -> None:
    """Warns of the timers that a suspension ends. The caller holds the lock."""
    for timer in attempt.timers.of_user:
        if timer.is_pending:
            is_far = timer.due > time.monotonic() + LONGEST_SECONDS
            why = (
                "the timer was more than an hour away"
                if is_far
                else "the worker could not keep it, for example because its `workflow_slots` were all in use"
            )
            problem = f"may never fire: Crane removed the waiting workflow from memory, since {why}"
            warn(timer.scope, "local_timer", f"the timer at {timer.place} {problem}; {_ADVICE}")


def call_at(original: Any, loop: Any, when: float, callback: Any, /, *args: Any, **options: Any) -> Any:
    """The hook in asyncio's loops, whose `call_later` leads here."""
    return _set(functools.partial(original, loop, when), loop, when - loop.time(), callback, args, options)


def call_later(original: Any, loop: Any, delay: float, callback: Any, /, *args: Any, **options: Any) -> Any:
    """The hook in other loops. In uvloop, it is `call_at` that calls this method."""
    return _set(functools.partial(original, loop, delay), loop, delay, callback, args, options)


def is_timed(coroutine: object) -> bool:
    """Whether it is one of asyncio's own coroutines that set a timer."""
    return type(coroutine) is CoroutineType and coroutine.cr_code.co_filename in _TIMED


def note_maker(loop: asyncio.AbstractEventLoop, task: object, frame: FrameType) -> None:
    """Has the timer of such a coroutine's task count as one of the code that has made the task."""
    if maker := _setter(frame, loop):
        _makers[task] = maker


def _set(schedule: Any, loop: Any, delay: float, callback: Any, args: tuple[Any, ...], options: dict[str, Any]) -> Any:
    scope = current.get()
    if scope is None or scope.is_closed:
        return schedule(callback, *args, **options)
    if not (setter := _setter(frames.caller(3), loop)):
        _note_other(scope.attempt, handle := schedule(callback, *args, **options), delay)
        return handle
    context = options["context"] = options.get("context") or contextvars.copy_context()
    timer = Timer(scope, loop, setter, delay, functools.partial(callback, *args))
    timer.set(handle := schedule(timer.expire, **options), context)
    return handle


def _note_other(attempt: "Attempt", handle: asyncio.TimerHandle, delay: float) -> None:
    """Needs no lock: the SDK's own timers come this way, too, and its clock only reads the list."""
    now, others = time.monotonic(), attempt.timers.of_packages
    others.append((handle, now + delay))
    if (count := len(others)) >= 16 and not count & (count - 1):
        others[:count] = [(one, due) for one, due in others[:count] if due > now and not one.cancelled()]


def _setter(frame: FrameType, loop: asyncio.AbstractEventLoop) -> tuple[str, str] | None:
    """The name and the place of the user's function that stands behind this frame, if one does."""
    task = asyncio.current_task(loop)
    coroutine: Any = task and task.get_coro()
    first = getattr(coroutine, "cr_frame", None)
    for one in frames.outward(frame):
        if (owner := frames.owner_of(one)) != "python":
            return (one.f_code.co_name, frames.place(one)) if owner == "user" else None
        if one is first:
            return _makers.get(task)
    return None

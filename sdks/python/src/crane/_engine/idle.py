"""Tells when a function is idle on an event loop that it shares with others.

Every loop runs its callbacks in the order in which they were scheduled, and tasks and futures schedule theirs with
`loop.call_soon` and the context of their owner. So a function is idle when a probe runs and none of the function's
callbacks was scheduled after that probe.

The hook also saves turns of the loop. The callback that starts a task, or wakes an idle function, need not queue behind
anything, so it is caught and run at once.
"""

import asyncio
import contextvars
import sys
from collections.abc import Callable, Container
from typing import TYPE_CHECKING, Any, TypeVar

from . import handover
from .scope import current

if TYPE_CHECKING:
    from .attempt import Attempt

T = TypeVar("T")

# A task that spins on `asyncio.sleep(0)` until a call has ended must not keep that call from being sent.
_MOST_TURNS = 1000
# Then a task factory can run the user's code while the task is made.
_MAY_BE_EAGER = sys.version_info >= (3, 12)


class IdleWatcher:
    """Watches the functions on one loop. Only that loop's thread may use it."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.watched: dict[Attempt, int] = {}
        """The functions that have something to do when they are idle, and for how many turns they have not been."""
        self._probed: Container[Attempt] = ()
        """The functions that the running probe has taken from `watched`."""
        self.last_task: object = None
        """A task that runs now, and is all that its function has to do until it awaits again."""
        self._loop = loop
        self._call_soon = loop.call_soon
        self._clock = self._passed = 0
        """Counts the callbacks of functions that were scheduled, and those of them that are known to have run."""
        self._caught: list[tuple[Callable[..., object], tuple[Any, ...], contextvars.Context]] | None = None
        self._is_nested = False
        self._is_probing = False
        self._afterward: list[Callable[[], None]] | None = None
        self._nowhere = contextvars.Context()

    def watch(self, attempt: "Attempt") -> None:
        """Calls `handover.advance` when the function is idle."""
        self.watched.setdefault(attempt, 0)
        if not self._is_probing:
            self._schedule()

    def is_busy(self, attempt: "Attempt") -> bool:
        """Whether the loop has yet to move a function on. Any thread that holds the host's lock may ask."""
        return attempt in self.watched or attempt in self._probed

    def after_turn(self, action: Callable[[], None]) -> None:
        """Calls an action when the other functions of this turn of the loop have run, too."""
        if self._afterward is None:
            self._call_soon(action, context=self._nowhere)
        else:
            self._afterward.append(action)

    def check_loop(self) -> None:
        """Code can run a loop with nest_asyncio inside itself, which would not go on with what waits outside of it."""
        self._is_nested = hasattr(self._loop, "_nest_patched")

    def at_once(self, is_last: bool, schedule: Callable[..., T], *arguments: object) -> T:
        """Calls what starts or wakes a task, and runs that until it awaits. No task may be running.

        The task `is_last` if its function is otherwise idle.
        """
        if self._is_nested:
            return schedule(*arguments)
        caught = self._caught = []
        try:
            scheduled = schedule(*arguments)
            self._caught = None
            for callback, args, context in caught:
                self.last_task = getattr(callback, "__self__", None) if is_last else None
                context.run(callback, *args)
        finally:
            self._caught = self.last_task = None
        return scheduled

    def resume(self, attempt: "Attempt", future: "asyncio.Future[None]") -> None:
        """Wakes a function, at once if it is idle, and watches it unless it goes on to send a call or to end."""
        self.watched.setdefault(attempt, 0)
        if attempt.progress.scheduled_at > self._passed:
            future.set_result(None)
        else:
            self.at_once(True, future.set_result, None)
        if attempt in self.watched and not self._is_probing:
            if attempt.root.is_closed:
                del self.watched[attempt]
            else:
                self._schedule()

    def call_soon(self, callback: Callable[..., object], *args: Any, context: Any = None) -> asyncio.Handle | None:
        """Takes the place of the loop's method."""
        # Only tasks and futures name a context, and they have no use for the handle.
        if self._caught is not None and context is not None and not (_MAY_BE_EAGER and asyncio.current_task()):
            return self._caught.append((callback, args, context))
        self.last_task = None
        scope = current.get() if context is None else context.get(current)
        # A task that outlives its step, such as that of a connection pool, is not the function's.
        if scope is not None and not scope.is_closed:
            scope.attempt.progress.scheduled_at = self._clock = self._clock + 1
            return self._call_soon(callback, *args, context=context)
        handle = self._call_soon(callback, *args, context=context)
        # In debug mode, asyncio names the last of these frames as the origin of a slow callback.
        if stack := getattr(handle, "_source_traceback", None):
            del stack[-1]
        return handle

    def _schedule(self) -> None:
        self._is_probing = True
        self._call_soon(self._probe, self._clock, context=self._nowhere)

    def _probe(self, scheduled: int) -> None:
        watched, self._passed = self.watched, scheduled
        # The clock's thread must find a busy function in one of these at every moment.
        self._probed = watched
        self.watched = {
            attempt: turns + 1
            for attempt, turns in watched.items()
            if attempt.progress.scheduled_at > scheduled and turns < _MOST_TURNS
        }
        afterward: list[Callable[[], None]] = []
        self._afterward = afterward
        try:
            for attempt in watched:
                if attempt not in self.watched:
                    handover.advance(attempt)
        finally:
            self._is_probing, self._afterward, self._probed = False, None, ()
            if self.watched:
                self._schedule()
            for action in afterward:
                action()


watchers: dict[asyncio.AbstractEventLoop, IdleWatcher] = {}
"""One for each loop on which workers serve workflows."""


def install(loop: asyncio.AbstractEventLoop) -> Callable[[], None]:
    """Gives a loop its watcher. Returns what takes that away again."""
    watcher = watchers[loop] = IdleWatcher(loop)
    members = vars(loop)
    earlier, members["call_soon"] = members.get("call_soon"), watcher.call_soon

    def remove() -> None:
        del watchers[loop]
        if members.get("call_soon") == watcher.call_soon:
            del members["call_soon"]
            members.update({"call_soon": earlier} if earlier else {})

    return remove

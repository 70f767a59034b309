"""Tells when a function is idle on an event loop that it shares with others.

Every loop runs its callbacks in the order in which they were scheduled, and tasks and futures schedule theirs with
`loop.call_soon` and the context of their owner. So a function is idle when a probe runs and none of the function's
callbacks was scheduled after that probe.
"""

import asyncio
import contextvars
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from .scope import current

if TYPE_CHECKING:
    from .attempt import Attempt

# A task that spins on `asyncio.sleep(0)` until a call has ended must not keep that call from being sent.
_MOST_TURNS = 1000


class Turns:
    """Watches the functions on one loop. Only that loop's thread may use it."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.watched: dict[Attempt, int] = {}
        """The functions that have something to do when they are idle, and for how many turns they have not been."""
        self._call_soon = loop.call_soon
        self._clock = 0
        self._is_probing = False
        self._afterward: list[Callable[[], None]] | None = None
        self._nowhere = contextvars.Context()

    @staticmethod
    def of(loop: asyncio.AbstractEventLoop) -> "Turns":
        """The one instance for a loop. It stays, since it changes nothing for code outside of workflows."""
        turns = getattr(loop, "_crane_turns", None)
        if not turns:
            turns = Turns(loop)
            vars(loop).update(_crane_turns=turns, call_soon=turns._noting)
        return turns

    def watch(self, attempt: "Attempt") -> None:
        """Calls `advance` of the attempt when it is idle."""
        self.watched.setdefault(attempt, 0)
        if not self._is_probing:
            self._schedule()

    def after_turn(self, action: Callable[[], None]) -> None:
        """Calls an action when the other functions of this turn of the loop have run, too."""
        if self._afterward is None:
            self._call_soon(action, context=self._nowhere)
        else:
            self._afterward.append(action)

    def _noting(self, callback: Callable[..., object], *args: Any, context: Any = None) -> asyncio.Handle:
        scope = current.get() if context is None else context.get(current)
        # A task that outlives its step, such as that of a connection pool, is not the function's.
        if scope is not None and not scope.is_closed:
            scope.attempt.stirred = self._clock = self._clock + 1
        return self._call_soon(callback, *args, context=context)

    def _schedule(self) -> None:
        self._is_probing = True
        self._call_soon(self._probe, self._clock, context=self._nowhere)

    def _probe(self, scheduled: int) -> None:
        watched, self.watched = self.watched, {}
        afterward: list[Callable[[], None]] = []
        self._afterward = afterward
        try:
            for attempt, turns in watched.items():
                if attempt.stirred > scheduled and turns < _MOST_TURNS:
                    self.watched[attempt] = turns + 1
                elif attempt.advance():
                    self.watched[attempt] = 0
        finally:
            self._is_probing, self._afterward = False, None
            if self.watched:
                self._schedule()
            for action in afterward:
                action()

"""Moves a function on whenever it is idle on the worker's loop.

It gets one end or arrival at a time, in the recorded order, so that a replay sees them as the first attempt did. When
none is due, its fresh calls are sent.
"""

import heapq
from typing import TYPE_CHECKING

from . import arrivals, dispatch
from .call import Call
from .order import Arrival

if TYPE_CHECKING:
    from .attempt import Attempt


def advance(attempt: "Attempt") -> None:
    """Moves an idle function on, on the loop's thread, and has it watched if it has work again. Takes the lock."""
    if attempt.calls.ending:
        return _let_scopes_end(attempt)
    with attempt.host.lock:
        gate = attempt.outbox.gate
        due = _next_due(attempt) if attempt.calls.ended or attempt.orders else None
        if not due:
            if gate:
                gate.is_idle = True
            dispatch.release(attempt)
            due = _next_due(attempt) if attempt.calls.ended else None
        if not due:
            return
        if gate:
            gate.is_idle = False
        attempt.host.idle.watched[attempt] = 0
        is_awaited = isinstance(due, Call) and not due.is_settled
        if is_awaited and isinstance(due, Call):
            attempt.forget(due)
            due.scope.last = due
    if isinstance(due, Arrival):
        due.deliver()
    elif is_awaited and due.waiter.future and not due.waiter.future.done():
        due.waiter.future.set_result(None)
    elif due.watch:
        due.watch.replay(due)


def _next_due(attempt: "Attempt") -> Call | Arrival | None:
    """A call that nothing awaits any more still has its changes made."""
    while attempt.calls.ended:
        seq, _, _, call = attempt.calls.ended[0]
        if call.is_settled and not (call.changes and call.watch):
            heapq.heappop(attempt.calls.ended)
        elif not call.scope.order or call.scope.order.lets_pass(seq):
            return heapq.heappop(attempt.calls.ended)[-1]
        else:
            return arrivals.take(attempt, call)
    return arrivals.take(attempt, None) if attempt.orders else None


def _let_scopes_end(attempt: "Attempt") -> None:
    """Takes the lock."""
    with attempt.host.lock:
        ending, attempt.calls.ending = attempt.calls.ending, []
        attempt.host.idle.watched[attempt] = 0
    for future in ending:
        if not future.done():
            future.set_result(None)

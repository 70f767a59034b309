"""Drops: the calls that their callers cancel, as with `task.cancel()`, `wait_for` or `handle.cancel()`.

The node stops what is under a dropped call, and a dropped child undoes its steps. So nothing else may count as a drop:
neither a scope that merely ends, nor the SDK's own unwinding, nor a loop that cancels all its tasks because the process
ends. In the last case the worker closes in the same turn of the loop, which is why a drop waits until its function is
idle. Unless a function says otherwise, its caller holds the host's lock.
"""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from .._protocol.failures import Failure
from . import arrivals
from .call import Call
from .scope import Scope, running_loop

if TYPE_CHECKING:
    from .attempt import Attempt


def note(attempt: "Attempt", call: Call) -> None:
    """Withdraws a call that its caller has cancelled before reading its outcome. `flush` sends the drop."""
    attempt.withdraw(call)
    # A transaction that has begun must find out whether it has committed, and a cancel ends any other.
    if call.scope.is_closed or call.form.transaction or not (call.is_sent or call.seq is not None):
        return
    if attempt.has_drops or call.form.only_waits:
        attempt.calls.dropped.append(call)


def flush(attempt: "Attempt") -> None:
    """Puts the noted drops into the outbox, behind the notes of the timers that may have caused them."""
    dropped, attempt.calls.dropped = attempt.calls.dropped, []
    if dropped:
        arrivals.flush(attempt)
    for call in dropped:
        _send(attempt, call)


def close(attempt: "Attempt", scope: Scope) -> None:
    """Sends the drops of a scope that is about to be closed, and stops its bodies that only wait."""
    # On a loop of the function's own, a cancelled task may not have resumed yet.
    for call in [call for call in scope.open if not call.waiter.is_ordered]:
        if call.waiter.future and call.waiter.future.cancelled():
            note(attempt, call)
    own = [call for call in attempt.calls.dropped if call.scope is scope]
    attempt.calls.dropped = [call for call in attempt.calls.dropped if call.scope is not scope]
    # The timer that has made a scope fail gets no note, so that a retry has another chance.
    if own and not scope.has_failed:
        arrivals.flush(attempt)
    for call in own:
        _send(attempt, call)
    for call in [call for call in attempt.calls.bodies if call.form.only_waits and call.scope is scope]:
        stop_waiting(attempt, call)


def stop_waiting(attempt: "Attempt", call: Call) -> None:
    """Ends the body of a call that only waits, now that nothing awaits it."""
    if not (body := attempt.calls.bodies.get(call)) or body.is_closed:
        return
    # A function that has failed may be tried again, and then it has to wait anew.
    if not call.scope.has_failed:
        body.outcome = Failure("permanent", "the workflow has stopped waiting for it").members(attempt.accepts_cause)
    attempt.stop_body(body)
    attempt.push()


async def await_cancels(scope: Scope) -> None:
    """Lets the tasks resume that the code of a scope has cancelled just before its end. Takes the lock.

    In `loser.cancel(); return`, the cancellation may have to pass several tasks before it reaches a call. Meanwhile the
    scope gets no end, and none of its calls begins.
    """
    attempt = scope.attempt
    host = attempt.host
    if scope.is_closed or not attempt.has_drops or running_loop() is not host.loop:
        return
    is_idle = host.loop.create_future()
    with host.lock:
        scope.is_ending, scope.deadline = True, None
        attempt.calls.ending.append(is_idle)
    host.idle.watch(attempt)
    # The code has its outcome already, which an interruption must not replace.
    with suppress(asyncio.CancelledError):
        await is_idle


def _send(attempt: "Attempt", call: Call) -> None:
    if attempt.has_drops:
        attempt.outbox.cancels.pop(call.id, None)
        attempt.outbox.drops[call.id] = None
    if call.form.only_waits:
        stop_waiting(attempt, call)

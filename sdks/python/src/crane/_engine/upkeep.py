"""The rules that depend on time: timeouts of steps, the guard's second, suspension, and leaving after a fence.

The host's clock applies them a few dozen times a second, under its lock, so that no call needs a timer of its own.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from .._protocol.failures import Failure
from .._protocol.traces import trace
from . import arrivals, dispatch, drops, running_steps, stays, timers
from .attempt import Attempt
from .call import Call
from .scope import Scope
from .traffic import Traffic
from .warnings import warn

if TYPE_CHECKING:
    from .execution import Execution

GUARD_SECONDS = 1.0
WAITS_SECONDS = 5.0
CALLS_SECONDS = 600.0


def tend(execution: "Execution", now: float) -> bool:
    """Does what is due for a function. Returns whether it has done nothing since the last time."""
    attempt = execution.attempt
    outbox = attempt.outbox
    if attempt.calls.bodies:
        _time_out(attempt, now)
    if attempt.orders:
        arrivals.tend(attempt, now)
    traffic = attempt.traffic
    if outbox.doubted is not None:
        _insist(execution, now)
    if traffic and traffic.parked and _leave(execution, traffic):
        return False
    activity = (outbox.n, attempt.progress.scheduled_at, len(attempt.record.reached), traffic and traffic.activity)
    if activity != execution.activity or attempt.exchange.entry:
        execution.activity, execution.quiet_since, execution.stay = activity, now, None
        # Only an output that ran ahead and values are not sent at once. A busy function must not keep them.
        if outbox.n == execution.lingering:
            attempt.push()
        execution.lingering = -1 if outbox.is_empty else outbox.n
        return False
    dispatch.release_started(attempt)
    if not outbox.is_empty:
        attempt.push()
        return False
    if outbox.declared and now - execution.quiet_since >= GUARD_SECONDS:
        # The node ends a rehearsal when its function gets no further.
        outbox.is_idle = is_idle(attempt) and not timers.keeping(attempt)
        execution.read()
        return False
    if attempt.calls.open and not (execution.stay and now < execution.stay.until):
        _suspend_if_due(execution, now)
    return True


def is_idle(attempt: Attempt) -> bool:
    """Whether the function only awaits calls that the node has, so that it loses nothing if it is suspended."""
    outbox = attempt.outbox
    if (
        attempt.exchange.entry
        or attempt.calls.fresh
        or attempt.calls.ended
        or attempt.exchange.has_withheld
        or attempt.root.is_closed
    ):
        return False
    if outbox.calls or not outbox.is_empty or not _is_waiting(attempt.root):
        return False
    if any(order.has_due for order in attempt.orders) or _is_due_on_loop(attempt):
        return False
    return not (attempt.traffic and attempt.traffic.working) and can_leave(attempt)


def _is_due_on_loop(attempt: Attempt) -> bool:
    """Whether it was woken, and its loop has yet to run it. Nothing would wake it for that again."""
    blocking = attempt.host.blocking
    return attempt.host.idle.is_busy(attempt) and not (blocking and blocking.scope.attempt is attempt)


def can_leave(attempt: Attempt) -> bool:
    """Whether no body is working, and none would be left with an unknown outcome."""
    return all(_is_waiting(scope) and not call.form.is_once for call, scope in attempt.calls.bodies.items())


def awaits_others(attempt: Attempt) -> bool:
    """Whether all its bodies only wait for started runs or for permits, which would not end a suspension."""
    bodies, is_asking = attempt.calls.bodies, attempt.traffic and attempt.traffic.working
    waits = (call.form.only_waits or (scope.permit and scope.permit.is_waiting) for call, scope in bodies.items())
    return bool(bodies) and not is_asking and all(waits)


def only_waits(attempt: Attempt) -> bool:
    """Whether an idle function awaits only times, people and child runs. Its steps do not run, or wait, too."""
    forms = (call.form for call in attempt.calls.open)
    return all(form.is_wait or form.is_local or form.needs_approval or form.is_child for form in forms)


def suspend(attempt: Attempt) -> None:
    """Asks the node to end the attempt until one of its calls ends."""
    arrivals.flush(attempt)
    drops.flush(attempt)
    timers.drop(attempt)
    attempt.outbox.suspends = True
    attempt.push()


def _leave(execution: "Execution", traffic: Traffic) -> bool:
    """Ends an attempt in which a model request cannot go on. Returns whether there is such a request."""
    attempt = execution.attempt
    traffic.release_parked()
    exits = {parked.exit for parked in traffic.parked if parked.exit}
    if not exits or attempt.root.is_closed:
        return False
    stuck = {around for parked in traffic.parked for around in _enclosing(parked.scope)}
    is_loop_held = any(parked.holds_loop for parked in traffic.parked)
    # Steps that are not idempotent end first, if they can, and their results reach the node.
    for call, scope in attempt.calls.bodies.items():
        if call.form.is_once and scope not in stuck and not (call.body.is_async and is_loop_held):
            return True
    if attempt.exchange.entry or attempt.outbox.results or attempt.outbox.values:
        attempt.push()
    elif "suspend" in exits:
        suspend(attempt)
    else:
        attempt.host.dismiss(execution, "released")
    return True


def _enclosing(scope: Scope) -> Iterator[Scope]:
    while scope.call:
        yield scope
        scope = scope.call.scope


def _is_waiting(scope: Scope) -> bool:
    return any(call.waiter.is_watched for call in scope.open)


def _suspend_if_due(execution: "Execution", now: float) -> None:
    attempt = execution.attempt
    quiet = now - execution.quiet_since
    blocking = attempt.host.blocking
    if blocking and blocking.scope.attempt is attempt and blocking.form.reconciles and blocking.step:
        # A call in doubt may hold the loop for days, and must not fail for that.
        if not blocking.is_settled and is_idle(attempt):
            suspend(attempt)
    elif blocking and blocking.scope.attempt is attempt and _awaits_approval(attempt, blocking):
        _free_loop(attempt, blocking)
    elif quiet >= WAITS_SECONDS and (quiet >= CALLS_SECONDS or _leaves_early(attempt)) and is_idle(attempt):
        if not timers.keeping(attempt) and not stays.begin(execution, now):
            suspend(attempt)


def _leaves_early(attempt: Attempt) -> bool:
    """In an evaluation, the node may hold an end back behind a call that the new code never makes, until it leaves."""
    return only_waits(attempt) or "replay_of" in attempt.task["workflow"]


def _awaits_approval(attempt: Attempt, call: Call) -> bool:
    return (
        call.form.needs_approval
        and not call.is_exempt
        and call.is_sent
        and not (call.is_settled or call.body.raised or call in attempt.calls.bodies)
    )


def _free_loop(attempt: Attempt, call: Call) -> None:
    """A step without `async` waits for a person on the loop's thread, where nothing else can run meanwhile."""
    if is_idle(attempt):
        suspend(attempt)
    elif not attempt.outbox.calls:
        name = call.form.target
        error = RuntimeError(
            f"{call.form.what} would block the event loop while it waits for its approval; "
            f"use `await ctx.call({name}, ...)`, or define it with `async def`"
        )
        warn(call.scope, "misuse", f"{error} (at {call.place})")
        attempt.fail(error)


def _time_out(attempt: Attempt, now: float) -> None:
    for call, scope in list(attempt.calls.bodies.items()):
        if scope.deadline is not None and now >= scope.deadline and not scope.is_closed:
            if scope.outlasts and scope.outlasts():
                continue
            advice = "increase its option `timeout` if it needs longer"
            message = f"{call.form.what} did not end within its timeout of {call.form.timeout:g}s; {advice}"
            error = Failure("timeout", message).members(attempt.accepts_cause)
            running_steps.cut_off(attempt, scope, error | trace(attempt.task, "", scope.logged))


def _insist(execution: "Execution", now: float) -> None:
    """Lets the guard hold the run, once no other branch seems to be on its way to the unreached calls."""
    attempt = execution.attempt
    traffic = attempt.traffic
    # A branch that goes through its model calls claims nothing meanwhile.
    state = (attempt.outbox.doubted, traffic and traffic.activity)
    if not attempt.outbox.is_doubted or execution.doubted != state or (traffic and traffic.working):
        execution.doubted, execution.doubted_since = state, now
    elif now >= execution.doubted_since + GUARD_SECONDS:
        working = [call for call, scope in attempt.calls.bodies.items() if call.form.is_once and not _is_waiting(scope)]
        # An async body cannot end while the doubted call blocks its loop.
        is_blocking = attempt.host.blocking in attempt.outbox.calls
        if all(call.body.is_async and is_blocking for call in working):
            attempt.outbox.insists = True
            attempt.push()

"""The way of a call to the outbox: it gets its id, and is then answered from the record or sent.

    made ──> fresh ──(idle)──> outbox
      └──> claimed, if the record has it

Only calls that are awaited on the worker's loop wait for idleness, and in a replay those of `ctx.start`. All others go
straight on. Callers hold the host's lock.
"""

import functools
import weakref
from typing import TYPE_CHECKING

from .._compat import accepts_final
from .._errors import Permanent
from . import arrivals, assumptions, drops, ends, origins
from .call import Call
from .scope import Abandoned
from .signal_gate import SignalGate
from .times import Times

if TYPE_CHECKING:
    from .attempt import Attempt


def make(attempt: "Attempt", call: Call, is_last: bool = False) -> bool:
    """Gives a call its id, and answers it from the record or has it sent. Raises `Abandoned`.

    It `is_last` if the function is idle once it awaits the call. Returns whether that leaves `handover` nothing to do.
    """
    scope = call.scope
    if attempt.is_over or (scope.is_closed and scope.call):
        if attempt.is_over:
            attempt.host.sender.skipped.note(attempt, call)
        raise Abandoned
    if call.form.needs_drops and not attempt.has_drops:
        raise Permanent(
            f"{call.form.what} has {call.form.needs_drops}, which this node is too old for; upgrade the node"
        )
    if call.form.unless and not accepts_final(attempt.task):
        raise Permanent(f"{call.form.what} has `unless` in its retry, which this node is too old for; upgrade the node")
    if attempt.read_labels:
        attempt.read_labels.check(scope)
    if scope.call and scope.call.form.transaction:
        raise Permanent(
            f'{call.form.what} is called inside the transaction "{scope.call.form.target}", which could not roll '
            "it back; call it before or after the transaction"
        )
    record, origin = attempt.record, call.origin
    if origin and len(origin.namesakes) > 1:
        call.id = id = origins.free_id(attempt, call, origin)
        origins.note(attempt, call, origin)
        attempt.outbox.unguarded = functools.partial(origins.without_namesakes, weakref.proxy(attempt))
    else:
        id = scope.next_id(call.digest)
        # A call with `keep` may have taken the place of this one.
        while id in record.reached:
            id = scope.next_id(call.digest)
        if origin and record.values.get(origin.key) != origin.text:
            call.id = id
            origins.note(attempt, call, origin)
    if record.older and not scope.id:
        record.made += 1
    if call.form.may_be_assumed:
        assumptions.name_type(attempt, call)
    if call.form.may_wait:
        Times.of(scope).wait(call, id)
        if call.form.is_signal and attempt.has_drops:
            _gate(attempt).add(call)
    attempt.calls.open[call] = scope.open[call] = None
    if record.unreached:
        if not _claim(attempt, call, id):
            _send_later(attempt, call)
        return False
    call.id, attempt.calls.by_id[id] = id, call
    record.reached.add(id)
    if (
        not is_last
        or attempt.calls.fresh
        or attempt.calls.ended
        or attempt.orders
        or attempt.calls.unawaited
        or scope.is_closed
    ):
        _send_later(attempt, call)
        return False
    _send(attempt, call)
    if attempt.outbox.gate:
        attempt.outbox.gate.is_idle = True
    attempt.push()
    return True


def wait_again(attempt: "Attempt", call: Call) -> None:
    """Makes a new wait under the id of one whose signal has gone back, since the function reads it after all."""
    call.seq = call.output = call.body.read_back = None
    call.is_settled, call.is_sent = False, True
    attempt.calls.by_id[call.id] = call
    attempt.calls.open[call] = call.scope.open[call] = None
    _gate(attempt).add(call)
    _send_later(attempt, call)


def resend(attempt: "Attempt", call: Call) -> None:
    """Sends a call again that the node does not work on, if it is still awaited."""
    if not call.is_settled and call not in attempt.calls.bodies and call not in attempt.outbox.calls:
        _send_later(attempt, call)
        if call.waiter.is_ordered:
            attempt.host.watch(attempt)


def release(attempt: "Attempt") -> None:
    """Sends the fresh calls, unless one of them can keep a recorded result that the function has to see first."""
    if attempt.calls.dropped:
        drops.flush(attempt)
    fresh, attempt.calls.fresh = attempt.calls.fresh, []
    if attempt.record.unreached:
        fresh = [call for call in fresh if not call.is_settled and not _keep(attempt, call)]
    if attempt.calls.ended or (attempt.orders and arrivals.hold_calls(attempt)):
        attempt.calls.fresh = fresh
        return
    if attempt.orders:
        arrivals.flush(attempt, is_needed=False)
    if attempt.calls.unawaited and fresh:
        # Waits may be made first and then awaited one after the other.
        has_effect = any(not call.form.is_wait and not call.is_settled for call in fresh)
        if note := next(
            (note for note in list(attempt.calls.unawaited.values()) if has_effect or note.is_dropped), None
        ):
            attempt.fail(note.error())
    for call in fresh:
        _send(attempt, call)
    attempt.push()


def release_started(attempt: "Attempt") -> None:
    """Sends what `ctx.start` has made in a replay. That waits until its thread blocks, or a moment has passed."""
    if attempt.calls.fresh and not any(call.waiter.is_ordered for call in attempt.calls.fresh):
        release(attempt)


def _claim(attempt: "Attempt", call: Call, id: str) -> bool:
    """Gives the call this id. Returns whether the node has its end or works on it."""
    call.id = id
    attempt.calls.by_id[id] = call
    item = attempt.record.claim(id)
    if not item:
        return False
    call.step, call.changes = item.get("step"), item.get("changes")
    if "seq" in item and not (attempt.record.returned and ends.is_taken_back(attempt, call, item)):
        ends.apply(attempt, call, item)
    else:
        call.is_sent = True
        assumptions.check(attempt, call)
        if id in attempt.outbox.cancels:
            del attempt.outbox.cancels[id]
        if call.scope.is_closed:
            attempt.withdraw(call)
        elif item.get("again") or "seq" in item:
            return False
    if attempt.outbox.doubted is not None and not call.waiter.is_ordered:
        attempt.push()
    return True


def _keep(attempt: "Attempt", call: Call) -> bool:
    id = None if call.is_sent else attempt.record.substitute(call)
    if not id:
        return False
    del attempt.calls.by_id[call.id]
    if call.scope.times and call.form.may_wait:
        call.scope.times.wait(call, id)
    return _claim(attempt, call, id)


def _send_later(attempt: "Attempt", call: Call) -> None:
    if call.scope.is_closed or (call.scope.is_ending and not call.waiter.is_ordered):
        attempt.withdraw(call)
    elif call.waiter.is_ordered or (not call.waiter.is_watched and attempt.record.unreached):
        attempt.calls.fresh.append(call)
    elif not (attempt.record.unreached and _keep(attempt, call)):
        _send(attempt, call)
        attempt.push()


def _send(attempt: "Attempt", call: Call) -> None:
    if call.is_settled or call.seq is not None or call in attempt.calls.bodies:
        return
    # A worker needs its loop to stop.
    if attempt.host.is_draining and not call.scope.id and not call.waiter.holds_loop:
        attempt.exchange.has_withheld = True
    else:
        attempt.progress.is_live = attempt.progress.is_live or not call.is_sent
        attempt.outbox.calls[call] = None
        if attempt.calls.dropped:
            drops.flush(attempt)
        if attempt.outbox.remembered:
            attempt.outbox.values += attempt.outbox.remembered
            attempt.outbox.remembered.clear()
        if attempt.orders:
            arrivals.flush(attempt)


def _gate(attempt: "Attempt") -> SignalGate:
    attempt.outbox.gate = attempt.outbox.gate or SignalGate(attempt.calls, attempt.exchange, attempt.record)
    return attempt.outbox.gate

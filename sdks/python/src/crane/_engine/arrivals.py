"""Connects the `order` of each scope with its attempt. Callers hold the host's lock."""

from typing import TYPE_CHECKING

from .._serialization.values import encode
from .call import Call
from .order import Arrival, Order

if TYPE_CHECKING:
    from .attempt import Attempt


def take(attempt: "Attempt", overtaking: Call | None) -> Arrival | None:
    """The next arrival of any scope. `overtaking` is a call whose end waits for a note."""
    for order in attempt.orders:
        if arrival := order.take(overtaking is not None and overtaking.scope is order.scope, _is_asking(attempt)):
            return arrival
    return None


def hold_calls(attempt: "Attempt") -> bool:
    """Whether a replay has to pass an arrival before it sends calls."""
    return any(order.holds_calls(_is_asking(attempt)) for order in attempt.orders)


def flush(attempt: "Attempt", is_needed: bool = True) -> None:
    """Puts notes into the outbox: all if something depends on them, and otherwise those that are eager."""
    for order in attempt.orders:
        if order.unsent and (is_needed or order.is_eager):
            attempt.outbox.values += order.flush(attempt.record)


def close(attempt: "Attempt", order: Order) -> None:
    """Lets all that waits in a scope go, which has ended."""
    del attempt.orders[order]
    order.scope.order = None
    for arrival in order.due():
        attempt.host.defer(arrival.deliver)


def tend(attempt: "Attempt", now: float) -> None:
    """Gives up a note that holds a replay up, as after a change of the code."""
    # A function that has not become idle may only be waiting for a loop that other code blocks.
    is_busy = attempt.host.idle.is_busy(attempt)
    progress = (attempt.record.claims, attempt.traffic and attempt.traffic.activity, is_busy and now)
    for order in attempt.orders:
        is_holding = bool(attempt.calls.fresh) and order.holds_calls(_is_asking(attempt))
        is_holding = is_holding or bool(attempt.calls.ended and attempt.calls.ended[0][-1].scope is order.scope)
        if not order.is_stalled(is_holding, _is_asking(attempt), progress, now):
            continue
        passed = order.give_up()
        if isinstance(passed, Arrival):
            attempt.host.defer(passed.deliver)
        elif passed.number and passed.rival and attempt.has_rules and not attempt.outbox.missed:
            reason = (
                f"a timer set by {passed.name} fired earlier in this run, "
                "but the code did not set it again when the run resumed; "
                "restore that timer, or continue without it with `crane runs answer ID WORKFLOW --data repeat`"
            )
            id = f"{order.scope.id}/{passed.name[:40]}/{passed.number}"
            attempt.outbox.missed = encode({"id": id.encode("ascii", "replace").decode(), "reason": reason})
        attempt.host.watch(attempt)


def _is_asking(attempt: "Attempt") -> bool:
    return bool(attempt.traffic and attempt.traffic.working)

"""Compares what the runs say with what the ledger has booked."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise, product
from typing import Any

from ledger import Booking
from orders import SDKS, SERIAL, Order


def findings(orders: Sequence[Order], runs: Mapping[str, Any], bookings: Sequence[Booking]) -> list[str]:
    """Returns all that is wrong with these orders, whose `runs` are given by their ids."""
    found = [
        f"{order.name} ({order.run_id}) {fault}"
        for order in orders
        for fault in _faults(order, runs[order.run_id], bookings)
    ]
    for line in product(SDKS, SERIAL):
        names = {order.name for order in orders if (order.sdk, order.kind) == line}
        pairs = pairwise(booking for booking in bookings if booking.entry in names)
        found += [f"{second.entry} overlaps {first.entry}" for first, second in pairs if second.began < first.ended]
    return found


def _faults(order: Order, run: Any, bookings: Sequence[Booking]) -> Iterator[str]:
    own = [booking for booking in bookings if booking.entry.partition("/")[0] == order.name]
    if (entries := [booking.entry for booking in own]) != order.entries:
        yield f"has booked {entries}"
    if run.get("unknown_outcomes"):
        yield f"has unknown outcomes {run['unknown_outcomes']}: {run.get('error')}"
    elif not run["completed_at"]:
        yield f"is stuck as {run['status']}"
    elif order.kind == "undo":
        if "sold out" not in str(run.get("error")) or run["undo"]["failed"]:
            yield f"is not undone as planned: {run.get('undo')}, {run.get('error')}"
    elif run.get("result") not in [booking.receipt for booking in own]:
        yield f"is {run['status']} without its receipt: {run.get('error')}"

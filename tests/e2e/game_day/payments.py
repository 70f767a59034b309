"""The business that goes on around an event, and its audit afterwards."""

import threading
from collections.abc import Callable, Generator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import cycle, product

from checker import findings
from deployment import Deployment
from kit import eventually
from orders import QUICK, SDKS, SERIAL, SLOW, Order
from tiers import IS_FULL

UNREAD = {"status": "unreadable", "completed_at": None}
PAUSE = 1 if IS_FULL else 6
"""The seconds between the orders that meet an event at a random point."""


@contextmanager
def payments(day: Deployment) -> Generator[Callable[[], None]]:
    """Begins once the ledger holds a payment of each kind and SDK, and ends with an audit of all new orders.

    It yields a function that lets the quick payments return. The slow ones return when the block ends.
    """
    first, quick, over = len(day.orders), threading.Event(), threading.Event()
    with ThreadPoolExecutor(32) as pool:
        try:
            _hold(day, SLOW, over)
            for sdk, kind in product(SDKS, SERIAL):
                _place(day, Order(sdk, kind))
            customers = pool.submit(_keep_ordering, day, pool, over)
            _hold(day, QUICK, quick)
            yield quick.set
        finally:
            quick.set()
            over.set()
        customers.result()
    audit(day, day.orders[first:])


def audit(day: Deployment, orders: Sequence[Order]) -> None:
    """Waits for the end of these orders, and fails if the checker finds anything."""
    runs = {order.run_id: day.runs.get(order.run_id, UNREAD) for order in orders}

    def has_ended(run: str) -> bool:
        if not runs[run]["completed_at"] and (response := day.nodes[0].ask("GET", f"/runs/{run}")).status == 200:
            runs[run] = day.runs[run] = response.json
        return bool(runs[run]["completed_at"])

    for process in (*day.nodes, *day.workers):
        process.check_alive()
    # The checker names the runs that are stuck.
    with suppress(AssertionError):
        eventually(lambda: not [run for run in runs if not has_ended(run)], pause=1)
    if found := findings(orders, runs, day.ledger.bookings):
        for run in runs:
            (day.folder / f"{run}.json").write_bytes(day.nodes[0].ask("GET", f"/runs/{run}/events?last=100").body)
        raise AssertionError("\n".join([f"see the logs and the runs' events in {day.folder}", *found]))


def _place(day: Deployment, order: Order) -> None:
    order.place(day.nginx.url("customers"))
    day.orders.append(order)


def _hold(day: Deployment, kinds: Sequence[str], gate: threading.Event) -> None:
    orders = [Order(sdk, kind) for sdk, kind in product(SDKS, kinds)]
    gates = {order.entries[-1]: gate for order in orders}
    day.ledger.gates.update(gates)
    for order in orders:
        _place(day, order)
    eventually(lambda: gates.keys() - day.ledger.in_progress(), holds=lambda missing: not missing)


def _keep_ordering(day: Deployment, pool: ThreadPoolExecutor, over: threading.Event) -> None:
    """A customer who has to wait holds up no other."""
    placed = []
    for kind, sdk in cycle(product(QUICK, SDKS)):
        if over.wait(PAUSE):
            break
        placed.append(pool.submit(_place, day, Order(sdk, kind)))
    for order in placed:
        order.result()

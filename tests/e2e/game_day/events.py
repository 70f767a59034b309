"""The events that both stores meet, and the course of a long outage."""

import time
from collections.abc import Set
from contextlib import AbstractContextManager, suppress

from deployment import OUTAGE, Deployment
from kit import PATIENCE, eventually
from orders import SDKS
from payments import audit, payments
from prometheus import INTERVAL
from tiers import IS_FULL

NO_STORE, NO_LEADER, PARTITION = "CraneStoreIsUnavailable", "CraneStoreHasNoLeader", "CraneNetworkIsPartitioned"
CAUSES = {NO_STORE, NO_LEADER, PARTITION}
"""The alerts that tell an operator which outage it is."""


def roll_out(day: Deployment) -> None:
    """Replaces nodes and workers gracefully. It comes first, since some alerts outlast their events."""
    began = time.monotonic()
    for node in day.nodes if IS_FULL else day.nodes[:1]:
        old = day.workers if node is day.nodes[0] else []
        with payments(day) as answer:
            for stopped in (node, *old):
                stopped.process.terminate()
            answer()
            if old:
                day.workers = day.start_workers("new")
            assert node.process.wait(PATIENCE) == 0, node.log
            node.start()
            day.settle()
        for worker in old:
            assert worker.process.wait(PATIENCE) == 0, worker.log
    day.prometheus.catch_up()
    time.sleep(INTERVAL)  # for a round of its rules
    assert day.prometheus.fired(began) == set()


def restart_proxy(day: Deployment, seconds: float) -> None:
    with payments(day) as answer:
        day.nginx.kill()
        answer()
        time.sleep(seconds)
        day.nginx.start()


def serve_page(day: Deployment, status: int) -> None:
    def all_have_seen_it() -> bool:
        for worker in day.workers:
            worker.check_alive()
        return all(day.nginx.pages_served(sdk, status) >= 2 for sdk in SDKS)

    with payments(day) as answer, day.nginx.serving(status):
        answer()
        time.sleep(4 if IS_FULL else 1)
        eventually(all_have_seen_it)


def outage(day: Deployment, fault: AbstractContextManager[object], alerts: Set[str], seconds: float = OUTAGE) -> None:
    """Keeps up a fault for so long, and until these of the `CAUSES` fire. They must end with it."""
    _wait_for_calm(day)
    with payments(day) as answer:
        with fault:
            began = time.monotonic()
            answer()
            # The audit comes before the verdict on the alerts.
            with suppress(AssertionError):
                eventually(day.prometheus.firing, holds=lambda firing: alerts <= firing, pause=1, patience=60)
            print(f"waited {time.monotonic() - began:.0f} s for {sorted(alerts)}")
            time.sleep(max(0, began + seconds - time.monotonic()))
            fired, firing = day.prometheus.fired(began), day.prometheus.firing()
        day.settle()
    print(f"firing at the end: {sorted(firing)}")
    assert alerts <= fired
    assert firing & CAUSES <= alerts
    _wait_for_calm(day)


def close_books(day: Deployment) -> None:
    """Audits the whole day again, since a second payment can come late, and asks the nodes about child runs."""
    assert day.orders
    audit(day, day.orders)
    assert day.nodes[0].crane("runs", "list", "--unknown-outcomes", "-o", "ids").stdout.split() == []
    firing = day.prometheus.firing()
    assert "CraneLeaseWasLost" in firing
    assert not firing & {"CraneOutcomeIsUnknown", "CraneRunIsHeld", "CraneUndosHaveFailed", "CraneActorsFail"}
    print(f"{len(day.orders)} orders, {len(day.ledger.bookings)} bookings, {len(day.ledger.gates)} held for an event")


def _wait_for_calm(day: Deployment) -> None:
    eventually(day.prometheus.firing, holds=CAUSES.isdisjoint, pause=1)

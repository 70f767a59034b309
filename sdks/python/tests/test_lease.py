"""What a worker concludes about its lease. sdks/tests/workflows/test_leases.py pauses real workers."""

import asyncio

import pytest

import crane
from crane._protocol import lease


@pytest.mark.parametrize(
    ("requests", "asked_at", "now", "is_covered"),
    [
        ([(100, 110)], 100, 114, True),
        ([(100, 110)], 100, 115, False),
        # The response has lain in a buffer.
        ([(100, 160)], 100, 160, False),
        # Heartbeats have gone on during a long poll, or while the task has waited for a slot.
        ([(110, 111), (120, 121), (100, 130)], 100, 130, True),
        # A heartbeat after a pause does not bring back what the node may have given up.
        ([(100, 101), (160, 161)], 100, 161, False),
        ([(100, 101), (160, 161)], 160, 161, True),
    ],
)
def test_a_lease_lasts_while_answered_requests_leave_no_gap(
    monkeypatch: pytest.MonkeyPatch, requests: list[tuple[int, int]], asked_at: int, now: int, is_covered: bool
):
    own = lease.Lease()
    for sent_at, answered_at in requests:
        monkeypatch.setattr(lease, "now", lambda at=answered_at: at)
        own.renew(sent_at, heartbeat=5)
    monkeypatch.setattr(lease, "now", lambda: now)
    assert own.covers(asked_at) == is_covered


def test_an_at_most_once_step_does_not_begin_after_a_pause_since_its_start(monkeypatch: pytest.MonkeyPatch):
    worker, paid, clock = crane.Worker(), list[int](), lease.now

    @crane.step
    async def suspend() -> None:
        monkeypatch.setattr(lease, "now", lambda: clock() + 60)

    @crane.step(idempotent=False)
    async def pay() -> None:
        paid.append(1)

    @worker.workflow
    async def order() -> str:
        _, outcome = await asyncio.gather(suspend(), pay(), return_exceptions=True)
        return type(outcome).__name__

    with crane.testing.server(worker):
        assert (order.start().result(), paid) == ("NoEffect", [])

"""A worker whose refund answers only when a file appears, for test_bound_effects.py."""

import time
from pathlib import Path

import crane


@crane.step(idempotent=False, timeout="200ms")
def refund(order: str) -> None:
    with Path("refunds").open("a") as refunds:
        refunds.write(f"{order}\n")
    while not Path("answer").exists():
        time.sleep(0.02)


@crane.step(idempotent=False, undo=refund)
def charge(order: str) -> None:
    pass


@crane.workflow
def purchase(ctx: crane.sync.Flow, order: str) -> None:
    charge(order)
    ctx.signal("delivered")


if __name__ == "__main__":
    crane.serve()

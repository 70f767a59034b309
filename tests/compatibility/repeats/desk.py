"""The workflows of tests/stores/repeats.tar.gz, in two code versions. Do not edit them: the open runs replay this.

Each payment is printed, and the bank loses every answer except that to `deposit`. Only `v2` makes the call of `grant`
at most once.
"""

import asyncio
import contextlib
import os
from typing import Any

import crane

OPTIONS: dict[str, Any] = {"delivery": "at_most_once"} if os.environ["CRANE_CODE_VERSION"] == "v2" else {}


def send_money(name: str) -> str:
    os.write(1, f"paid {name}\n".encode())
    raise ConnectionError("the bank has not answered")


@crane.step(idempotent=False)
def charge(name: str) -> str:
    return send_money(name)


@crane.step(reconcile="ask")
def wire(name: str) -> str:
    return send_money(name)


@crane.step(reconcile="ask")
def deposit(name: str) -> None:
    os.write(1, f"paid {name}\n".encode())


@crane.step
def refund(account: str) -> None:
    os.write(1, f"refunded {account}\n".encode())


@crane.tool
def grant(name: str) -> str:
    return send_money(name)


@crane.tool
def quote(name: str) -> str:
    raise ConnectionError(f"no answer to {crane.current().reference} for {name}")


@crane.workflow(concurrency="account")
def charging(ctx: crane.sync.Flow, name: str, account: str) -> str:
    return charge(name) if ctx.signal("go") else "not charged"


@crane.workflow
def wiring(ctx: crane.sync.Flow, account: str) -> str:
    ctx.signal("go")
    try:
        return wire(account)
    except crane.OutcomeUnknown:
        return "in doubt"


@crane.workflow(thread={"key": "${input.account}", "keep": "365d"})
async def chatting(ctx: crane.Flow, name: str, account: str) -> str:
    return await ctx.call(wiring.options(child=True), account)


@crane.workflow
async def ordering(ctx: crane.Flow, name: str) -> str:
    return await ctx.call(wiring.options(child=True, undo=refund), name)


@crane.workflow
async def granting(ctx: crane.Flow, name: str) -> str:
    call = asyncio.ensure_future(ctx.call("grant", {"name": name}, approve=True, retry={"initial": "1ms"}, **OPTIONS))
    await ctx.signal("wake")
    with contextlib.suppress(ConnectionError):
        await call
    return "tried"


@crane.workflow
async def quoting(ctx: crane.Flow, name: str) -> None:
    for _ in range(2):
        await ctx.signal("go")
        with contextlib.suppress(ConnectionError):
            await ctx.call("quote", {"name": name}, retry={"max_attempts": 1})


@crane.workflow
def booking(name: str) -> None:
    deposit(name)
    raise crane.Permanent("no room is left")


@crane.workflow
def insisting(ctx: crane.sync.Flow, name: str) -> None:
    with contextlib.suppress(Exception):
        booking(name)
    ctx.signal("go")
    booking(name)


@crane.workflow
def travelling(name: str) -> str:
    with contextlib.suppress(Exception):
        insisting(name)
    return "not booked"


crane.serve()

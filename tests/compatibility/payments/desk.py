"""The workflows of tests/stores/payments.tar.gz, in two code versions. Do not edit them: the open runs replay this.

Each effect is printed. WRITING was set only while the store was written, when the bank lost its answers.
"""

import asyncio
import contextlib
import os
import time
from collections.abc import Awaitable

import crane

WRITING, IS_NEW = "WRITING" in os.environ, os.environ["CRANE_CODE_VERSION"] == "v2"
LEASE = "3s"


def effect(text: str) -> str:
    os.write(1, f"EFFECT {text}\n".encode())
    return text


def send_money(name: str) -> str:
    receipt = effect(f"paid {name}")
    if WRITING:
        raise ConnectionError("the bank has not answered")
    return receipt


def find(name: str) -> str | None:
    if WRITING and os.path.exists(f"slow {name}"):
        time.sleep(600)
    is_booked = os.path.exists(f"booked {name}") if WRITING else name.endswith("sought")
    return f"found {name}" if is_booked else None


@crane.step
def refund(name: str) -> None:
    effect(f"refunded {name}")


@crane.step(reconcile="ask", undo=refund)
def wire(name: str) -> str:
    return send_money(name)


@crane.step(reconcile=find, undo=refund)
def pay(name: str) -> str:
    return send_money(name)


@crane.step(approve=True, **({"reconcile": "ask"} if IS_NEW else {}))
def grant(name: str) -> str:
    return send_money(name)


@crane.step(reconcile="ask")
def charge(name: str) -> str:
    return effect(f"charged {name}")


@crane.step
def transfer(name: str) -> str:
    return effect(f"transferred {name} as {crane.current().reference}")


@crane.step(interruptible=True)
async def quote(name: str) -> int:
    length = len(crane.current().reference)
    if WRITING:
        await asyncio.Event().wait()
    return length


async def give_up(ctx: crane.Flow, call: Awaitable[object]) -> None:
    task = asyncio.ensure_future(call)
    await ctx.signal("give-up")
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task


@crane.workflow(lease=LEASE)
async def joining(ctx: crane.Flow, name: str) -> str:
    await give_up(ctx, ctx.call(wire, name))
    return await ctx.call(wire, name)


@crane.workflow(lease=LEASE)
async def deferring(ctx: crane.Flow, name: str) -> str:
    first = asyncio.ensure_future(ctx.call(wire, name))
    await ctx.signal("again")
    receipt = await ctx.call(wire, name)
    await asyncio.gather(first, return_exceptions=True)
    return receipt


@crane.workflow(lease=LEASE)
async def quoting(ctx: crane.Flow, name: str) -> int:
    await give_up(ctx, quote(name))
    await ctx.signal("go")
    return await quote(name)


@crane.workflow(lease=LEASE)
def paying(name: str) -> str:
    return pay(name)


@crane.workflow(lease=LEASE)
def wiring(name: str) -> str:
    return wire(name)


@crane.workflow(lease=LEASE)
def granting(name: str) -> str:
    return grant(name)


@crane.workflow(lease=LEASE)
async def splitting(ctx: crane.Flow, name: str) -> None:
    await asyncio.gather(ctx.call(wire, f"{name} unpaid"), ctx.call(pay, f"{name} found"))


@crane.workflow(lease=LEASE)
def renaming(ctx: crane.sync.Flow, name: str) -> str:
    receipt = transfer(name) if IS_NEW else charge(name)
    ctx.signal("go")
    return receipt


@crane.workflow(lease=LEASE)
def shipping(order: str) -> None:
    charge(order)
    raise crane.Permanent("no stock")


@crane.workflow(lease=LEASE)
def insisting(name: str) -> None:
    with contextlib.suppress(Exception):
        shipping.start(name).result()
    shipping.start(name).result()


@crane.workflow(lease=LEASE)
def ordering(name: str) -> str:
    with contextlib.suppress(Exception):
        insisting(name)
    return "not shipped"


@crane.workflow(lease=LEASE, thread={"key": "${input.chat}", "keep": "365d"})
def chatting(ctx: crane.sync.Flow, name: str, chat: str) -> str:
    ctx.signal("go")
    try:
        return wire(chat)
    except crane.OutcomeUnknown:
        return "in doubt"


crane.serve()

"""A worker that pays at most once if its `code` is `v1`. As `v2`, it has the edit that the input of a run names."""

import asyncio
from typing import TYPE_CHECKING

import crane

if TYPE_CHECKING:
    from workflows.apps import world
else:
    import world

IS_NEW = world.settings["code"] == "v2"


def write(target: str, text: object) -> None:
    world.write(crane.current().run_id, target=target, text=str(text))


@crane.step(idempotent=False)
def pay(claim: int) -> str:
    write("pay", claim)
    return "paid"


@crane.step
def transfer(claim: int) -> str:
    try:
        write("transfer", len(crane.current().reference))
    except Exception:
        write("caught", claim)
    return "transferred"


@crane.step
async def transfer_later(claim: int) -> str:
    await asyncio.sleep(0)
    write("transfer", len(crane.current().reference))
    return "transferred"


@crane.step
def audit(claim: int) -> None:
    write("audit", claim)


@crane.step(approve=True)
def wire(claim: int) -> str:
    write("wire", claim)
    raise ConnectionError("the answer was lost")


reconciled = wire.options(reconcile="ask")


@world.worker.workflow(name=world.settings["workflow"] + "_payout")
async def payout(claim: int) -> None:
    await asyncio.to_thread(pay, claim)


@world.worker.workflow(name=world.settings["workflow"], lease=world.settings["lease"])
async def settle(ctx: crane.Flow, edit: str) -> str:
    if edit == "reconcile":
        return await ctx.call(reconciled if IS_NEW else wire, 7)
    if IS_NEW and edit == "audit":
        audit(7)
    if not IS_NEW or edit == "audit":
        receipt = pay(7)
    elif edit == "start":
        receipt = str((await payout.start_async(7)).run_id)
    else:
        receipt = transfer(7) if edit == "rename" else await transfer_later(7)
    await ctx.signal("go")
    return receipt


world.serve()

"""The workflows of tests/stores/races.tar.gz. Do not edit them: the open runs replay this code.

Each has one race that began before there were drops, and after the signal `go` a second one.
"""

import asyncio
import contextlib

import crane


@crane.step
async def refund(who: str) -> None:
    print(f"refunded {who}", flush=True)


@crane.step(idempotent=False, undo=refund)
async def pay(who: str) -> None:
    print(f"paid {who}", flush=True)


@crane.workflow
async def fulfil(ctx: crane.Flow, who: str) -> None:
    await pay(who)
    await ctx.signal("shipped")


async def give_up_on(ctx: crane.Flow, who: str) -> None:
    child = asyncio.create_task(fulfil.options(child=True)(who))
    await ctx.signal("give-up")
    child.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await child


@crane.workflow
async def shop(ctx: crane.Flow, name: str) -> None:
    await give_up_on(ctx, f"{name} before")
    await ctx.signal("go")
    await give_up_on(ctx, f"{name} after")
    await ctx.signal("end")


async def first_of(ctx: crane.Flow, *names: str) -> str:
    waits = [asyncio.ensure_future(ctx.signal(name, str)) for name in names]
    done, losers = await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
    for loser in losers:
        loser.cancel()
    return "".join(wait.result() for wait in waits if wait in done)


@crane.workflow
async def vote(ctx: crane.Flow, name: str) -> dict[str, str]:
    await ctx.signal("open")
    before = await first_of(ctx, "a", "b")
    await ctx.signal("go")
    after = await first_of(ctx, "c", "d")
    left = [await ctx.signal(one, str, timeout="0s", default="") for one in "abcd"]
    return {"before": before, "after": after, "left": "".join(left)}


crane.serve()

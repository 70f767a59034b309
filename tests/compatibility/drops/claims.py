"""The workflows of tests/stores/drops.tar.gz. Do not edit them: the open runs replay this code."""

import asyncio
import contextlib
from collections.abc import Awaitable

import crane


@crane.step
async def unlock(name: str) -> None:
    print(f"unlocked {name}", flush=True)


@crane.step(clean_up=unlock)
async def lock(name: str) -> None:
    print(f"locked {name}", flush=True)


@crane.step(interruptible=True)
async def search(name: str) -> None:
    print(f"searched {name}", flush=True)
    await asyncio.Event().wait()


async def first_of(*calls: Awaitable[str | None]) -> list[str | None]:
    tasks = [asyncio.ensure_future(call) for call in calls]
    done, losers = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    for loser in losers:
        loser.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await loser
    return [task.result() for task in tasks if task in done]


@crane.workflow
def peek(ctx: crane.sync.Flow) -> None:
    """Waits until the signal is there, and leaves it unread."""
    ctx.first([ctx.start(ctx.signal, "late", str)])


@crane.workflow
async def claim(ctx: crane.Flow, name: str) -> list[str | None]:
    await lock(name)
    got = await first_of(search(name), ctx.signal("give.up", str))
    await ctx.call(peek)
    # The runs of the store are in the middle of this race.
    got += await first_of(ctx.signal("no", str), ctx.signal("yes", str))
    return got + [await ctx.signal(one, str) for one in ("late", "ada@example.com")]


crane.serve()

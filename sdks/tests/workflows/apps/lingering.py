"""A worker whose steps go on after their timeouts: `lingering.py SETTINGS`."""

import asyncio
import time
from contextlib import suppress
from typing import TYPE_CHECKING

import crane

if TYPE_CHECKING:
    from workflows.apps import world
else:
    import world


@crane.step(retry=1)
def work(text: str, gate: str) -> None:
    run = crane.current().run_id
    world.write(run, target="work", text=text)
    while gate and not world.is_open(run, gate):
        time.sleep(0.02)


@world.worker.workflow
async def lingering(ctx: crane.Flow, way: str) -> None:
    if way == "quick":
        await ctx.call(work, "quick", "")
    elif way == "cancelled":
        await ctx.call(work, "slow", "return")
    elif way == "failed":
        await ctx.call(work.options(timeout="1s"), "slow", "return")
    else:
        with suppress(crane.CallFailed, TimeoutError):
            await ctx.call(work.options(timeout="1s"), "slow", "return")
        world.write(ctx.run_id, note="caught")
        await asyncio.to_thread(wait_for_end, ctx.run_id)


def wait_for_end(run: str) -> None:
    while not world.is_open(run, "end"):
        time.sleep(0.02)


world.serve()

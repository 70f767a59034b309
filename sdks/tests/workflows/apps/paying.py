"""A worker whose calls must not be repeated, for outages: `paying.py SETTINGS`."""

import time
from typing import TYPE_CHECKING, Any

import crane

if TYPE_CHECKING:
    from workflows.apps import world
else:
    import world

worker, lease = world.worker, world.settings["lease"]
worker.grace = world.settings["grace_ms"] / 1000


def pay(run: str, receipt: str) -> str:
    world.write(run, target="pay", text="begun")
    while not world.is_open(run, "return"):
        time.sleep(0.02)
    if receipt == "declined":
        raise crane.Permanent(receipt)
    return receipt


@crane.step(idempotent=False)
def step(receipt: str) -> str:
    crane.current().text("paying")
    return pay(crane.current().run_id, receipt)


@worker.tool(idempotent=False, lease=lease)
def tool(receipt: str, ctx: crane.Context) -> str:
    ctx.text("paying")
    return pay(ctx.run_id, receipt)


@worker.tool(idempotent=False, lease=lease)
async def blocking(receipt: str) -> str:
    time.sleep(2.1)
    return receipt


@worker.workflow(lease=lease)
async def paying(ctx: crane.Flow, way: str, receipt: str, timeout: str) -> str:
    ways: dict[str, Any] = {"step": step, "tool": tool, "blocking": blocking}
    return await ctx.call(ways[way].options(timeout=timeout), receipt)


@worker.workflow(lease=lease)
def paying_more() -> None:
    @worker.tool
    def added() -> None: ...


world.serve()

"""A worker whose code depends on its settings: it pays their `amount`, and then has a step after each signal."""

from typing import TYPE_CHECKING

import crane

if TYPE_CHECKING:
    from workflows.apps import world
else:
    import world


@crane.step(idempotent=False)
async def pay(amount: int) -> None:
    world.write(crane.current().run_id, target="pay", text=str(amount))


@crane.step
async def advance(signal: str) -> None:
    run = crane.current().run_id
    world.write(run, target="advance", text=signal)
    if signal == "gate":
        await world.passage(run, signal)


@world.worker.workflow(name=world.settings["workflow"], lease=world.settings["lease"])
async def order(ctx: crane.Flow, signals: list[str]) -> None:
    world.write(ctx.run_id, note=world.settings["code"])
    await pay(world.settings["amount"])
    for signal in signals:
        await ctx.signal(signal)
        await advance(signal)


world.serve()

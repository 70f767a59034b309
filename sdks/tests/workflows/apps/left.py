"""Runs that an earlier release leaves waiting. Each has one habit for which the rules of the record have changed."""

import asyncio
import contextlib
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import crane

if TYPE_CHECKING:
    from workflows.apps import world
else:
    import world

crane.instrument()


@crane.step
async def effect(text: str) -> None:
    world.write(crane.current().run_id, target="effect", text=text)


@crane.step(idempotent=False)
async def pay() -> None:
    world.write(crane.current().run_id, target="pay", text="once")


@crane.step
def square(number: int) -> int:
    return number**2


@world.worker.workflow(lease=300)
async def left_inbox(ctx: crane.Flow) -> list[str]:
    letters: list[str] = []
    while (letter := await ctx.signal("letter", str)) != "end":
        letters.append(letter)
    return letters


@world.worker.workflow(lease=300)
async def left(ctx: crane.Flow, habit: str) -> list[str]:
    await effect("before")
    other = await left_inbox.start_async() if habit == "other_run" else None
    if other:
        await other.signal("letter", "first", key="first")
    if habit == "pool":
        with ThreadPoolExecutor() as pool:
            await effect(f"sum {sum(pool.map(square, [1, 2]))}")
    if habit == "timeout":
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(ctx.signal("never"), 0.2)
        await effect("late")
    if habit == "forgotten":
        effect("forgotten")  # pyright: ignore[reportUnusedCoroutine]
    if habit == "edited":
        await ctx.approve("New?" if world.is_open(ctx.run_id, "edited") else "Old?")
    await pay()
    await ctx.signal("upgraded")
    await effect("after")
    if other:
        await other.signal("letter", "second")
    await ctx.signal("replayed")
    if other:
        await other.signal("letter", "end")
    return await other.result() if other else []


world.serve()

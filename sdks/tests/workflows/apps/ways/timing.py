"""Parts about time: races of calls, models, waits and the timers of asyncio."""

import asyncio
from typing import Any

from . import kit
from .kit import current, gate, happen, step
from .parts import Here, Part, op, pick, settle

_NEVER_SECONDS = 1800


@step(pure=True)
async def quote(tag: str, after: str, ms: int) -> str:
    await (gate(after).wait() if after else asyncio.sleep(ms / 1000))
    return "quote"


@kit.tool
async def fetch(tag: str, after: str, ms: int) -> str:
    await (gate(after).wait() if after else asyncio.sleep(ms / 1000))
    return "fetched"


@step()
async def release(tag: str, name: str, is_model: bool) -> None:
    happen(tag)
    gate(name).set()
    if is_model:
        await kit.client.post("/open", json={"text": name})


async def enter(here: Here, part: Part, kind: str, number: int, after: str, ms: int) -> Any:
    """One side of a race. It ends behind the gate `after`, if there is one."""
    tag, ctx = here.tag(part, number), current()
    match kind:
        case "step":
            return await quote(tag, after, ms)
        case "tool":
            return await fetch(tag, after, ms)
        case "model":
            return await kit.ask_model(f"{tag} {after.split()[1]}!" if after else tag, pick(part, [False, True], 10))
        case "equal":
            return await kit.ask_model(here.tag(part))
        case "timer":
            return await asyncio.sleep(ms / 1000)
        case "sleep":
            return await ctx.sleep(_NEVER_SECONDS if after else ms / 1000 + 0.001)
        case "signal":
            return await ctx.signal(f"never{part['id']}" if after else part["id"], str)
        case _:
            return bool(await ctx.approve(f"{'never' if after else 'yes'} {part['id']}"))


@op
async def race(here: Here, part: Part) -> object:
    entrants: list[str] = part["entrants"]
    order: list[int] | None = part["order"]
    ended: list[object] = []

    def gate_of(number: int) -> str:
        return f"{here.run} {part['id']}.{number}" if order and number != order[0] else ""

    async def entrant(number: int) -> tuple[int, Any]:
        return number, await enter(here, part, entrants[number], number, gate_of(number), part["ms"][number])

    async def note(end: tuple[int, Any]) -> None:
        ended.append(end)
        if order and len(ended) < len(order):
            following = order[len(ended)]
            await release(here.tag(part, end), gate_of(following), entrants[following] == "model")
        elif not order and len(ended) == 1 and pick(part, [True, False], 100):
            await settle(here, part, end)

    async def both(number: int) -> None:
        await note(await entrant(number))

    numbers = range(len(entrants))
    match pick(part, ["as_completed", "wait", "gather"]):
        case "as_completed":
            for end in asyncio.as_completed([asyncio.create_task(entrant(number)) for number in numbers]):
                await note(await end)
        case "wait":
            tasks = {asyncio.create_task(entrant(number)) for number in numbers}
            while tasks:
                done, tasks = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                for end in sorted((task.result() for task in done), key=lambda end: end[0]):
                    await note(end)
        case _:
            await asyncio.gather(*map(both, numbers))
    return ended if order else await settle(here, part, ended)


async def _within(style: str, task: "asyncio.Future[Any]", seconds: float) -> Any:
    if style == "wait":
        if not (await asyncio.wait([task], timeout=seconds))[0]:
            task.cancel()
            raise asyncio.TimeoutError
        return task.result()
    if style == "timeout" and (timeout := getattr(asyncio, "timeout", None)):
        async with timeout(seconds):
            return await task
    return await asyncio.wait_for(task, seconds)


@op
async def limit(here: Here, part: Part) -> object:
    """A timeout, whose rival can only end after the fallback if it `fires`, and long before it otherwise."""
    rival, after = part["rival"], f"{here.run} {part['id']}" if part["fires"] else ""
    task = asyncio.create_task(enter(here, part, rival, 0, after, 2))
    # Whether a request that is cut off has reached the model would be chance.
    goes_on = rival == "model" or (rival in ("step", "tool") and pick(part, [True, False], 100))
    style, seconds = pick(part, ["wait_for", "timeout", "wait"]), 0.02 if after else _NEVER_SECONDS
    try:
        answer = await _within(style, asyncio.shield(task) if goes_on else task, seconds)
    except asyncio.TimeoutError:
        await release(here.tag(part, "fell back"), after, rival == "model")
        return ["late", await task if goes_on else None]
    return await kit.effect(here.tag(part, f"bought {answer}"))


@op
async def pause(here: Here, part: Part) -> object:
    await asyncio.sleep(pick(part, [0, 0.001, 0.01, 0.03]))


@op
async def poll(here: Here, part: Part) -> object:
    task, turns = asyncio.create_task(enter(here, part, pick(part, ["step", "tool", "model"]), 0, "", 10)), 0
    while not task.done():
        turns += 1
        await asyncio.sleep(0.02)
    return [task.result(), await settle(here, part, turns)]


@op
async def far_timer(here: Here, part: Part) -> object:
    return bool(await asyncio.wait_for(current().approve(f"slow yes {part['id']}"), 7200))

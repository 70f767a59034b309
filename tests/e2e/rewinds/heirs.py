"""Workflows that leave their payments to other runs. heirs.mjs is their twin."""

import asyncio
import json
import os
from urllib.request import urlopen

import crane


def post(path: str, name: str) -> str:
    call = crane.current()
    body = json.dumps({"name": name, "reference": call.reference, "run": call.run_id})
    with urlopen(os.environ["BANK"] + path, body.encode()) as response:
        return json.load(response)


async def send(name: str) -> str:
    return await asyncio.to_thread(post, "/pay", name)


def find(name: str) -> str | crane.NoEffect:
    return post("/search", name) or crane.NoEffect()


pay = crane.step(name="pay", reconcile=find)(send)
crane.tool(name="payment", reconcile=find)(send)
crane.tool(name="blind_payment", idempotent=False)(send)


@crane.workflow
async def python_payer(name: str) -> str:
    return await pay(name)


@crane.workflow(thread={"key": "${input.name}"})
async def python_turn(name: str, text: str = "") -> str:
    return await pay(name + text)


@crane.workflow(thread={"key": "desk"})
async def desk(ctx: crane.Flow, name: str) -> None:
    if name == "first":
        await ctx.signal("go")
    for message in [{"name": name}, *await ctx.inbox()]:
        await pay(message["name"])


async def begin(name: str) -> None:
    await python_payer.start_async(name)


in_step = crane.step(name="in_step")(begin)
in_tool = crane.tool(name="python_starter")(begin)


@crane.step
async def by_client(name: str, has_key: bool) -> None:
    async with crane.Client() as client:
        await client.submit(workflow="python_payer", input={"name": name}, key=crane.current().key if has_key else None)


@crane.step
async def twice(name: str) -> None:
    await begin(name)
    await begin(name)


@crane.workflow
async def python_middle(name: str) -> None:
    await python_payer.start_async(name)


@crane.workflow
async def monthly(ctx: crane.Flow, way: str) -> None:
    if delay := await ctx.signal("go"):
        await ctx.sleep(delay)
    await WAYS[way](f"{way}-first")
    await ctx.signal("next")
    await ctx.sleep("1s")
    await WAYS[way](f"{way}-later")


WAYS = {
    "child": python_payer.options(child=True),
    "start": python_payer.start_async,
    "key": lambda name: python_payer.options(key=name).start_async(name),
    "thread": python_turn.start_async,
    "step": in_step,
    "tool": in_tool,
    "client": lambda name: by_client(name, has_key=False),
    "step_key": lambda name: by_client(name, has_key=True),
    "inner": python_middle,
    "grandchild": python_middle.options(child=True),
    "twice": twice,
    "desk": desk.start_async,
}


@crane.workflow
async def python_family(ctx: crane.Flow, way: str, name: str) -> None:
    async def branch(who: str) -> None:
        await ctx.signal(who)
        await WAYS[way](f"{name}-{who}")

    await asyncio.gather(branch("ada"), branch("bob"))


if __name__ == "__main__":
    crane.serve()

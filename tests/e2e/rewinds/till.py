"""A workflow that pays in one of many ways. till.mjs is its twin."""

import asyncio
import json
import os
import sqlite3
from urllib.request import urlopen

import crane


def post(path: str, name: str | None = None) -> str:
    body = json.dumps({"name": name, "reference": crane.current().reference})
    with urlopen(os.environ["BANK"] + path, body.encode()) as response:
        return json.load(response)


def send(name: str) -> str:
    return post("/pay", name)


def find() -> str | crane.NoEffect:
    return post("/search") or crane.NoEffect()


@crane.transaction(lambda: sqlite3.connect("books.db"))
def book(_db: sqlite3.Connection, name: str) -> str:
    return send(name)


CALLS = {
    "step": crane.step(name="step", idempotent=False, timeout="5m")(send),
    "found_step": crane.step(name="found_step", reconcile=find, timeout="5m", retry=1)(send),
    "tool": crane.tool(name="python_tool", idempotent=False, timeout="5m")(send),
    "found_tool": crane.tool(name="python_found_tool", reconcile=find, timeout="5m")(send),
    "repeatable": crane.step(name="repeatable", timeout="5m")(send),
    "transaction": book,
}


@crane.step(undo=CALLS["tool"])
def reserve(name: str) -> str:
    return name


@crane.workflow
async def python_order(ctx: crane.Flow, way: str, name: str) -> object:
    async def branch(who: str) -> str:
        await ctx.signal(who)
        return await ctx.call(CALLS["found_step"], f"{name}-{who}")

    if way == "pair":
        return await asyncio.gather(branch("ada"), branch("bob"))
    await ctx.signal("go")
    if way == "undo":
        await ctx.call(reserve, name)
        raise crane.Permanent("sold out")
    if way.startswith("agent_"):
        return await ctx.agent(
            "clerk", prompt=name, tools=[{"name": way.replace("agent", "python"), "approve": "never"}]
        )
    if way == "sleep":
        await ctx.sleep("10ms")
    return await ctx.call(CALLS.get(way, CALLS["step"]), name)


if __name__ == "__main__":
    crane.serve()

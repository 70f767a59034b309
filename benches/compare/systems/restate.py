"""One Restate server, and a service that it calls over HTTP/2."""

from collections.abc import Sequence
from contextlib import AsyncExitStack
from types import SimpleNamespace

import restate

from .common import STEPS, Run, http_client, spawn, version_of, when_ready, with_keys

service = restate.Service("bench")
counter = restate.VirtualObject("counter")


async def add(n: int) -> int:
    return n + 1


@service.handler()
async def chain(ctx: restate.Context, n: int) -> int:
    for _ in range(STEPS):
        n = await ctx.run_typed("add", add, n=n)
    return n


@service.handler()
async def fan(ctx: restate.Context, n: int) -> int:
    steps = await restate.gather(*(ctx.run_typed("add", add, n=n) for _ in range(STEPS)))
    return sum([await step for step in steps])


@counter.handler()
async def turn(ctx: restate.ObjectContext, shape: str) -> int:
    ctx.set("turns", (await ctx.get("turns") or 0) + 1)
    if shape == "fan":
        steps = await restate.gather(*(ctx.run_typed("add", add, n=0) for _ in range(STEPS)))
        return sum([await step for step in steps])
    n = 0
    for _ in range(STEPS):
        n = await ctx.run_typed("add", add, n=n)
    return n


app = restate.app([service, counter])
GRANIAN = ("granian", "--interface", "asginl", "--http", "2", "--port", "9080", f"{__name__}:app")


def setup():
    return "server with its own store, and a worker"


def version():
    return f"Restate {version_of('restate-server', 1)}"


async def start(stack: AsyncExitStack, command: Sequence[str] = GRANIAN) -> Run:
    spawn(stack, "restate-server", "--log-filter", "warn")
    spawn(stack, *command)
    post = await http_client(stack)
    await when_ready(lambda: post("http://127.0.0.1:9070/deployments", {"uri": "http://127.0.0.1:9080"}))

    async def run(shape):
        return await post(f"http://127.0.0.1:8080/bench/{shape}", 0)

    await when_ready(lambda: run("chain"))
    return run


async def start_objects(stack: AsyncExitStack) -> Run:
    await start(stack)
    post = await http_client(stack)
    return with_keys(lambda shape, key: post(f"http://127.0.0.1:8080/counter/{key}/turn", shape))


objects = SimpleNamespace(setup=lambda: "100 virtual objects that count their calls", version=version, start=start_objects)

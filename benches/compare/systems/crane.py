"""Crane with its own store, and a Python worker. Steps are not pure, so each one waits for the disk."""

import asyncio
import os
import sys
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack
from functools import partial
from types import SimpleNamespace

import crane

from .common import STEPS, Run, http_client, spawn, version_of, when_ready, with_keys

worker = crane.Worker("http://127.0.0.1:8080")


@worker.tool
async def add(n: int) -> int:
    return n + 1


@crane.step
async def step(n: int) -> int:
    return n + 1


@worker.workflow
async def chain(n: int) -> int:
    for _ in range(STEPS):
        n = await step(n)
    return n


@worker.workflow
async def fan(n: int) -> int:
    return sum(await asyncio.gather(*(step(n) for _ in range(STEPS))))


@worker.workflow(thread={"key": "${input.key}"})
async def turn(ctx: crane.Flow, key: str, shape: str) -> int:
    ctx.set_state(ctx.state(0) + 1)
    return await (chain if shape == "chain" else fan).function(0)


WORKFLOWS = {shape: {"workflow": shape, "input": {"n": 0}} for shape in ("chain", "fan")}
OUTPUTS = [f"steps.s{n}.output" for n in range(STEPS)]
PLANS = {
    "chain": {"steps": [add.step(f"s{n}", n=f"${{{OUTPUTS[n - 1]}}}" if n else 0) for n in range(STEPS)]},
    "fan": {"steps": [add.step(f"s{n}", n=0) for n in range(STEPS)], "output": f"${{{' + '.join(OUTPUTS)}}}"},
}


def setup():
    return "workflow; server with its own store, and a worker"


def version():
    return f"Crane {version_of(crane.testing.binary(), 1)}"


async def start(
    stack: AsyncExitStack,
    requests: Mapping[str, object] = WORKFLOWS,
    command: Sequence[str] = (sys.executable, "-m", __name__),
    **settings: str,
) -> Run:
    spawn(stack, crane.testing.binary(), "serve", env=os.environ | settings)
    spawn(stack, *command)
    post = await http_client(stack)

    async def run(shape):
        return (await post("http://127.0.0.1:8080/api/v1/runs?wait=60s&view=summary", requests[shape]))["result"]

    await when_ready(lambda: run("chain"))
    await when_ready(lambda: run("fan"))
    return run


plan = SimpleNamespace(
    setup=lambda: "plan; server with its own store, and a worker",
    version=version,
    start=partial(start, requests={shape: {"plan": plan} for shape, plan in PLANS.items()}),
)


async def start_threads(stack: AsyncExitStack) -> Run:
    await start(stack)
    post = await http_client(stack)

    async def run(shape: str, key: str) -> int:
        request = {"workflow": "turn", "input": {"key": key, "shape": shape}}
        return (await post("http://127.0.0.1:8080/api/v1/runs?wait=60s&view=summary", request))["result"]

    return with_keys(run)


threads = SimpleNamespace(setup=lambda: "100 threads that count their turns", version=version, start=start_threads)

if __name__ == "__main__":
    worker.run()

"""The worker process of the tests: `tools.py SETTINGS`. typescript/test/tools.ts is its twin.

It prints a line of JSON for each thing that happens. Tools that hold return when standard input is closed.
"""

import asyncio
import json
import os
import signal
import sys
import threading
import time
from concurrent.futures import Future
from typing import Any

import crane

settings = json.loads(sys.argv[1])
worker = crane.Worker(name=settings["name"], slots=settings["slots"], grace=settings["grace"])
tool = worker.tool(lease=settings["lease"], timeout=100)
gate = Future[object]()


def report(event: str, ctx: crane.Context) -> None:
    line = {"event": event, "step": ctx.step, "attempt": ctx.attempt, "key": ctx.key, "reason": ctx.cancel_reason}
    os.write(1, json.dumps(line).encode() + b"\n")


@tool
async def hold(ctx: crane.Context) -> str:
    report("started", ctx)
    try:
        while not (await asyncio.wait([asyncio.wrap_future(gate)], timeout=0.2))[0]:
            ctx.progress({"doing": "holding"})
    except asyncio.CancelledError:
        report("cancelled", ctx)
        raise
    return worker.name


@worker.tool(lease=settings["lease"], timeout=600)
async def quiet(ctx: crane.Context) -> str:
    report("started", ctx)
    await asyncio.shield(asyncio.wrap_future(gate))
    return worker.name


@tool
def stubborn(ctx: crane.Context) -> str:
    report("started", ctx)
    ctx.wait_cancelled()
    report("cancelled", ctx)
    gate.result()
    report("returned", ctx)
    return worker.name


@tool
def partial(ctx: crane.Context) -> str:
    report("started", ctx)
    return "half" if worker.name == "first" and ctx.wait_cancelled() else "whole"


@worker.tool(lease=settings["lease"], timeout=100, idempotent=False)
def once(ctx: crane.Context) -> str:
    report("started", ctx)
    gate.result()
    return worker.name


@tool
async def block(seconds: float, ctx: crane.Context) -> str:
    report("started", ctx)
    time.sleep(seconds)
    return worker.name


@tool
async def repeat(text: str, ctx: crane.Context, times: int = 1) -> str:
    report("started", ctx)
    return text * times


@tool
def misbehave(how: str, ctx: crane.Context) -> Any:
    if how == "permanent":
        raise crane.Permanent("never again")
    if how == "transient":
        raise crane.Transient("later", retry_after=0.01)
    if how == "output":
        return object()
    if how == "deep":
        return json.loads("[" * 200 + "]" * 200)
    if how == "crash":
        os.kill(os.getpid(), signal.SIGKILL)
    raise ValueError("surprise")


@worker.tool(idempotent=False)
def pay(how: str) -> None:
    if how == "unknown":
        raise crane.OutcomeUnknown("no receipt")
    causes = {"timeout": TimeoutError(), "reset": ConnectionResetError(), "refused": ConnectionRefusedError()}
    raise RuntimeError("no bank") from causes[how]


def narrow(value: int) -> str:
    return worker.name


def wide(value: int | str) -> str:
    return worker.name


worker.tool(narrow if worker.name == "first" else wide, name="versioned")
threading.Thread(target=lambda: gate.set_result(os.read(0, 1)), daemon=True).start()
worker.run()

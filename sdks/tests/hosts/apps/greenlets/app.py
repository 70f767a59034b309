"""A Flask application whose requests wait for runs. It patches nothing itself."""

import asyncio
import subprocess
import threading
import time
from pathlib import Path

from flask import Flask, Response, jsonify

import crane

AT_ONCE = 8

app = Flask(__name__)
_barrier: dict[str, threading.Barrier] = {}


@crane.step
def reserve(number: int) -> int:
    """Returns only once `AT_ONCE` requests have got here, so one that blocks the others fails the test."""
    _barrier.setdefault("reserve", threading.Barrier(AT_ONCE)).wait(50)
    with Path("effects.txt").open("a") as effects:
        effects.write(f"reserved {number}\n")
    return number


@crane.step
def pack(number: int) -> int:
    """Has an event loop and a child process of its own, and blocks in the middle of a task."""

    async def slowly() -> int:
        time.sleep(0.02)  # noqa: ASYNC251
        await asyncio.sleep(0.01)
        return int(subprocess.check_output(["echo", str(number)]))  # noqa: ASYNC221

    return asyncio.run(slowly())


@crane.step
async def label(number: int) -> int:
    return await asyncio.wait_for(asyncio.to_thread(int, number), 50)


@crane.tool
async def weigh(number: int) -> int:
    return number


@crane.workflow
async def ship(number: int) -> int:
    return (await asyncio.gather(label(number), asyncio.to_thread(pack, number), weigh(number)))[0]


@crane.workflow
def order(ctx: crane.sync.Flow, number: int) -> int:
    reserve(number)
    ctx.sleep("10ms")
    return pack(number) + ctx.call(ship, number)


def by_client(number: int) -> int:
    handle = order.start(number)
    with crane.sync.Client() as client:
        client.wait(handle)
    return handle.result()


def wait_for_order(number: int) -> int:
    """Twice the number, in each of the ways to wait for a run."""
    ways = [order.run, lambda number: order.start(number).result(), lambda number: asyncio.run(order.run_async(number))]
    return [*ways, by_client][number % 4](number)


@app.post("/orders/<int:number>")
def create(number: int) -> Response:
    return jsonify(wait_for_order(number))

"""Crane with its own store, and a Python worker. The tool is not pure, so each step waits for the disk."""

import os
import sys

import crane

from .common import STEPS, http_client, spawn, version_of, when_ready

worker = crane.Worker("http://127.0.0.1:8080", slots=1000)


@worker.tool
async def add(n: int) -> int:
    return n + 1


OUTPUTS = [f"steps.s{n}.output" for n in range(STEPS)]
PLANS = {
    "chain": {"steps": [add.step(f"s{n}", n=f"${{{OUTPUTS[n - 1]}}}" if n else 0) for n in range(STEPS)]},
    "fan": {"steps": [add.step(f"s{n}", n=0) for n in range(STEPS)], "output": f"${{{' + '.join(OUTPUTS)}}}"},
}


def setup():
    return "server with its own store, and a worker tuned to 1,000 slots"


def version():
    return f"Crane {version_of(crane.testing.binary(), 1)}"


async def start(stack, **settings):
    spawn(stack, crane.testing.binary(), "serve", env=os.environ | settings)
    spawn(stack, sys.executable, "-m", __name__)
    post = await http_client(stack)

    async def run(shape):
        return (await post("http://127.0.0.1:8080/api/v1/runs?wait=60s", {"plan": PLANS[shape]}))["result"]

    await when_ready(lambda: run("chain"))
    return run


if __name__ == "__main__":
    worker.run()

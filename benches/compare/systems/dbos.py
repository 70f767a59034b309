"""DBOS on PostgreSQL, in the process that makes the load."""

import asyncio
from importlib import metadata

import kit
from dbos import DBOS

from .common import STEPS


@DBOS.step()
async def add(n: int) -> int:
    return n + 1


@DBOS.workflow()
async def run(shape: str) -> int:
    if shape == "fan":
        return sum(await asyncio.gather(*(add(0) for _ in range(STEPS))))
    n = 0
    for _ in range(STEPS):
        n = await add(n)
    return n


def setup():
    return "library on PostgreSQL; **shares one core with the load generator**"


def version():
    return f"DBOS {metadata.version('dbos')}"


async def start(stack):
    url = stack.enter_context(kit.Postgres(durable=True)).url
    DBOS(config={"name": "bench", "system_database_url": url, "log_level": "WARNING"})
    DBOS.launch()
    stack.callback(DBOS.destroy)
    return run

"""Crane with its own store, and a Python worker whose steps are transactions in PostgreSQL."""

import asyncio
import sys
from contextlib import AsyncExitStack

from crane import Worker, transaction

from . import bookings, crane
from .common import STEPS, Run

worker = Worker("http://127.0.0.1:8080")
book = transaction(bookings.engine())(bookings.book)
version = crane.version


@worker.workflow
async def chain(n: int) -> int:
    for _ in range(STEPS):
        n = await book(n)
    return n


@worker.workflow
async def fan(n: int) -> int:
    return sum(await asyncio.gather(*(book(n) for _ in range(STEPS))))


def setup() -> str:
    return "transactions; server with its own store, and a worker"


async def start(stack: AsyncExitStack) -> Run:
    bookings.start_database(stack)
    return await crane.start(stack, command=(sys.executable, "-m", __name__))


if __name__ == "__main__":
    worker.run()

"""uvicorn app:app --reload"""

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

from fastapi import FastAPI

import crane


@crane.step
async def reserve(number: int) -> None:
    with open("effects.txt", "a") as effects:
        print("reserved", number, file=effects)


@crane.workflow
async def order(ctx: crane.Flow, number: int) -> str:
    await reserve(number)
    await ctx.signal("paid")
    return f"v1 {number}"


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncGenerator[None]:
    async with crane.running():
        yield


app = FastAPI(lifespan=lifespan)


@app.post("/orders/{number}")
async def create(number: int) -> str:
    handle = await order.options(key=f"order-{number}").start_async(number)
    return handle.run_id


@app.post("/payments/{run_id}")
async def pay(run_id: str) -> str:
    handle = order.handle_async(run_id)
    await handle.signal("paid")
    return await handle.result()

"""A shop's chat. It streams its answers, sees only the orders of its customer, and asks before a refund."""

from typing import Annotated

import crane
import shop
from fastapi import Body, Depends, FastAPI, HTTPException
from fastapi.staticfiles import StaticFiles

client = crane.Client()
app = FastAPI(lifespan=lambda _: crane.running())
orders, refund = crane.tool(shop.orders), crane.tool(idempotent=False)(shop.refund)
Customer = Annotated[str, Depends(shop.signed_in)]


@crane.step
async def last_turn(customer: str, before: str) -> dict[str, str] | None:
    """Passes over messages that were cancelled in the queue, which have no conversation."""
    while runs := await client.list(labels={"customer": customer}, before=before, limit=1):
        before = runs[0].run_id
        if runs[0].status != "cancelled" or runs[0].spent.model_calls:
            return {"run": before, "step": "chat.reply.1"}


@crane.workflow(concurrency={"key": "${input.customer}"}, budget={"usd": 0.50})
async def chat(ctx: crane.Flow, customer: str, text: str) -> str:
    own = {"customer": customer}  # The model neither sees this argument nor can set it.
    tools = [orders.for_agent(input=own), refund.for_agent(input=own, approve="always", approve_timeout="1h")]
    earlier = await last_turn(customer, ctx.run_id)
    return await ctx.agent("reply", instructions="Help with orders.", prompt=text, tools=tools, continue_=earlier)


@app.post("/messages")
async def send(customer: Customer, text: Annotated[str, Body()]) -> None:
    await chat.options(labels={"customer": customer}).start_async(customer, text)


@app.get("/messages/last")
async def follow(customer: Customer) -> dict[str, object] | None:
    """Returns the last message, and the link under which the page follows its run."""
    for run in await client.list(labels={"customer": customer}, limit=1):
        return {"input": run.input, "link": (await client.follow_link(run)).url}


@app.get("/approvals")
async def approvals(customer: Customer) -> dict[str, str | None]:
    return {f"{wait.run_id}/{wait.step}": wait.text for wait in await client.waits(labels={"customer": customer})}


@app.post("/approvals/{run}/{step}")
async def decide(customer: Customer, run: str, step: str, approved: Annotated[bool, Body()]) -> None:
    if f"{run}/{step}" not in await approvals(customer):
        raise HTTPException(404, "This question is not open.")
    await (client.approve if approved else client.reject)(run, step)


app.mount("/", StaticFiles(directory="page", html=True))

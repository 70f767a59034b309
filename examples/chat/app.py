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


@crane.workflow(thread={"key": "${input.customer}"}, budget={"usd": 0.50})
async def chat(ctx: crane.Flow, customer: str, text: str) -> str:
    own = {"customer": customer}  # The model neither sees this argument nor can set it.
    tools = [orders.for_agent(input=own), refund.for_agent(input=own, approve="always", approve_timeout="1h")]
    # A turn that has failed or was stopped has left nothing in the conversation, although it may have refunded.
    notes = [f"Unanswered: {one.input['text']} Done: {one.steps} Unsure: {one.unknown}" for one in ctx.interrupted]
    return await ctx.agent(
        "reply", instructions="Help with orders.", messages=notes, prompt=text, tools=tools, continue_=ctx.thread
    )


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

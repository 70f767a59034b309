"""The worker of test_grounds.py. A message is JSON that says how to ask a model."""

import asyncio
import json
from typing import Any

import crane
import httpx

crane.instrument()


async def post(request: dict[str, Any]) -> None:
    async with httpx.AsyncClient(timeout=None) as client:
        (await client.post(**request)).raise_for_status()


inside = crane.step(post)


async def spell(text: str, request: dict[str, Any], fails: bool) -> None:
    """Streams a text, and ends when the request has its answer."""
    crane.current().text(text)
    await post(request)
    if fails:
        raise ValueError("cut off")


spell_in_step = crane.step(spell)
crane.tool(name="speller")(spell)


@crane.workflow(thread={"key": "${input.chat}"})
async def scholar(ctx: crane.Flow, chat: str, customer: str, text: str) -> str:
    how, options = json.loads(text)
    if how == "llm":
        await ctx.llm("answer", prompt="Tea?", **options)
    elif how == "agent":
        await ctx.agent("answer", prompt="Tea?", continue_=ctx.thread, **options)
    elif how == "echo":
        async with httpx.AsyncClient(timeout=None) as client:
            return (await client.post(**options)).text
    elif how == "spell":
        await spell_in_step(**options)
    elif how == "speller":
        await ctx.call("speller", **options)
    elif how == "both":
        await asyncio.gather(*(ctx.llm("answer", prompt=ticket, model="m") for ticket in options))
    else:
        await (inside if how == "step" else post)(options)
    return ""


if __name__ == "__main__":
    crane.configure(grace=0)
    crane.serve()

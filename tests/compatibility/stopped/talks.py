"""The workflow of tests/stores/stopped.tar.gz. Do not edit it: the threads there continue its agent."""

import os

import crane
import httpx


@crane.workflow(thread={"key": "${input.chat}", "keep": "365d"})
async def talk(ctx: crane.Flow, chat: str, text: str) -> str | dict[str, bool]:
    if text == "Judge":
        body = {"model": "m", "messages": [{"role": "user", "content": text}]}
        async with httpx.AsyncClient() as client:
            await client.post(f"{os.environ['MODEL_URL']}/v1/chat/completions", json=body)
        return {"judged": True}
    if text == "Count":
        raise crane.Permanent(f"{len(ctx.interrupted)} interrupted")
    return await ctx.agent("reply", prompt=text, tools=["echo"], continue_=ctx.thread)


crane.instrument()
crane.serve()

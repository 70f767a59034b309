"""The workflow of test_chat_page.py. Some messages choose a case, and an agent answers all others."""

import sys

import crane
import httpx

crane.instrument()
worker = crane.Worker()


@worker.tool(idempotent=False)
def refund(chat: str, order: str) -> str:
    print(f"refunded {order} in {chat}.", flush=True)
    return "9 EUR are on their way back to you."


@worker.tool
def export(topic: str, rating: str) -> crane.File:
    return crane.File.from_bytes(b"order,cents", f"{topic}.csv")


@worker.workflow(thread={"key": "${input.chat}", "confirm": ["refund", "approval"]})
async def desk(ctx: crane.Flow, chat: str, text: str, files: list[crane.File] | None = None, rating: str = "") -> str:
    if files:
        return f"{files[0].name} has {files[0].bytes} bytes."
    if text == "Export":
        await ctx.call(export, topic="orders", rating=rating)
        return "Here it is."
    if text == "Check":
        async with httpx.AsyncClient(timeout=None) as client:
            request = {"model": "m", "messages": [{"role": "user", "content": "Is this fraud?"}]}
            (await client.post(f"{sys.argv[1]}/v1/chat/completions", json=request)).raise_for_status()
        return "I cannot help with that."
    if text == "Ask":
        return f"See you on {await ctx.ask('Which day?', str)}."
    if text == "Fail":
        raise ValueError("a hidden reason")
    if text == "Manager":
        await ctx.approve("a hidden sum?", name="manager")
        return "The manager agrees."
    if text == "Insist":
        try:
            await ctx.approve("Shall I?")
        except crane.Rejected:
            await ctx.approve("Really not?")
        return "Agreed."
    if text == "Gather":
        return f"You have added {(await ctx.inbox(within='1h', limit=1))[0]['text']}."
    tools = [refund.for_agent(input={"chat": chat}, approve="always")]
    return await ctx.agent("reply", prompt=text, tools=tools, continue_=ctx.thread)


worker.run()

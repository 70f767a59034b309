"""The workflow of test_threads.py. It goes by the first word of a message."""

import crane

worker = crane.Worker()


@worker.workflow(thread={"key": "${input.chat}"})
async def desk(ctx: crane.Flow, chat: str, text: str) -> str:
    if text.startswith("Fail"):
        raise ValueError(text)
    if text.startswith("Refund"):
        await ctx.approve(text)
    more = await ctx.inbox(within="1h", limit=1) if text.startswith("Gather") else []
    if text.startswith("Hello"):
        await ctx.llm("greet", prompt=text)
    texts = [text, *(message["text"] for message in more)]
    ctx.set_state([*ctx.state([]), *texts])
    return f"**Noted:** {' and '.join(texts)}"


worker.run()

"""A chat in which each message is a run, and continues the conversation of the one before."""

# prints: Your first message was: Hello
import asyncio

import crane

client = crane.Client()


@crane.step
async def last_turn(customer: str, before: str) -> dict[str, str] | None:
    while runs := await client.list(labels={"customer": customer}, before=before, limit=1):
        before = runs[0].run_id
        if runs[0].status != "cancelled" or runs[0].spent.model_calls:
            return {"run": before, "step": "chat.reply.1"}  # the first call "reply" of the workflow "chat"
    return None


@crane.workflow(concurrency={"key": "${input.customer}"})
async def chat(ctx: crane.Flow, customer: str, text: str) -> str:
    return await ctx.agent("reply", prompt=text, continue_=await last_turn(customer, ctx.run_id))


async def send(customer: str, text: str) -> str:
    return (await chat.options(labels={"customer": customer}).start_async(customer, text)).run_id


async def main() -> None:
    async with crane.running():
        await send("ada", "Hello")
        print(await chat.handle_async(await send("ada", "What did I say first?")).result())


if __name__ == "__main__":
    asyncio.run(main())

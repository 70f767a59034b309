"""A chat in which each message is a turn of a thread, and continues the conversation in its state."""

# prints: Your first message was: Hello
# prints: ['Hello', 'What did I say first?']
import crane


@crane.workflow(thread={"key": "${input.customer}", "keep": "90d"})
async def chat(ctx: crane.Flow, customer: str, text: str) -> str:
    return await ctx.agent("reply", prompt=text, continue_=ctx.thread, steer=True)


if __name__ == "__main__":
    chat.run("ada", "Hello")
    print(chat.run("ada", "What did I say first?"))
    print([turn.input["text"] for turn in chat.thread("ada").turns()])

"""A worker whose workflows have threads: `threaded.py SETTINGS`.

The state is a list of texts. A turn appends those of its interrupted messages, its own, and those that it takes. Its
input `do` lists what it does in between: the options of `ctx.inbox`, or one of the words in `act`.
"""

import asyncio
from typing import TYPE_CHECKING, Any

import crane

if TYPE_CHECKING:
    from workflows.apps import world
else:
    import world

worker = world.worker
KEY: Any = {"key": "${input.chat}"}


@worker.tool
def take_back(ctx: crane.Context) -> None:
    world.write(ctx.run_id, note="taken back")


@worker.tool
async def look(ctx: crane.Context, text: str) -> str:
    world.write(ctx.run_id, note="looking")
    await world.passage(ctx.run_id, "look")
    return "seen"


@crane.step
async def refund(cents: int) -> str:
    world.write(crane.current().run_id, note="refunded")
    return f"{cents} cents"


@crane.step(idempotent=False)
async def wire(cents: int) -> None:
    world.write(run := crane.current().run_id, note="wiring")
    await world.passage(run, "wire")


@crane.step
async def take(**options: Any) -> list[str]:
    return await texts(crane.current(), **options)


async def texts(ctx: crane.Flow, **options: Any) -> list[str]:
    return [message["text"] for message in await ctx.inbox(**options)]


async def act(ctx: crane.Flow, word: str) -> list[str]:
    """Returns the texts of the messages that it has taken."""
    match word:
        case "go":
            await ctx.signal("go")
        case "approve":
            await ctx.approve("Really?")
        case "sleep":
            await ctx.sleep("30ms")
        case "refund":
            await refund(5)
        case "undoable":
            await refund.options(undo=take_back)(7)
        case "wire":
            await wire(9)
        case "fail" if not world.is_open(ctx.run_id, "mended"):
            raise crane.Permanent("on purpose")
        case "inbox" if not world.is_open(ctx.run_id, "deployed"):
            return await texts(ctx)
        case "nested":
            return await take(within="30ms")
        case "race":
            inbox, sleep = asyncio.ensure_future(texts(ctx, within="30ms")), asyncio.ensure_future(ctx.sleep("30ms"))
            await asyncio.wait([inbox, sleep], return_when=asyncio.FIRST_COMPLETED)
            sleep.cancel()
            return [] if inbox.cancel() else inbox.result()
        case _:
            pass
    return []


async def chat(ctx: crane.Flow, chat: str, text: str, do: list[str | dict[str, Any]] | None = None) -> Any:
    before: list[Any] = ctx.state([])
    added = [*(message.input["text"] for message in ctx.interrupted), text]
    # It counts only if the turn completes.
    ctx.set_state([*before, *added])
    for one in do or ():
        added += await (act(ctx, one) if isinstance(one, str) else texts(ctx, **one))
    ctx.set_state([*before, *added])
    return {"before": before, "added": added, "interrupted": ctx.interrupted}


talk = worker.workflow(thread=KEY)(chat)
worker.workflow(name="chat_handler", thread=KEY | {"name": "chat"})(chat)
worker.workflow(name="chat_refusing", thread=KEY | {"overflow": "refuse"})(chat)
worker.workflow(name="chat_cancelling", thread=KEY | {"overflow": "cancel_running"})(chat)
worker.workflow(name="chat_brief", thread=KEY | {"keep": "1s"})(chat)
worker.workflow(name="chat_hooked", thread=KEY, hook={"verify": {"hmac": "x-signature"}, "secrets": ["HOOK"]})(chat)


@worker.workflow(thread=KEY, schedule={"cron": "0 0 29 2 *"})
async def chat_daily(ctx: crane.Flow, chat: str = "daily") -> int:
    ctx.set_state(count := ctx.state(0) + 1)
    return count


@worker.workflow(thread=KEY)
async def chat_value(ctx: crane.Flow, chat: str, value: Any, times: int = 0) -> None:
    """Makes a value the state, or a text so many times."""
    ctx.set_state(value * times if times else value)


@worker.workflow(thread=KEY)
async def chat_agent(ctx: crane.Flow, chat: str, text: str, looks: bool = False) -> str:
    return await ctx.agent("reply", prompt=text, tools=[look] * looks, steer=True, continue_=ctx.thread)


@crane.step
async def count_interrupted() -> int:
    return len(crane.current().interrupted)


@worker.workflow(thread=KEY)
async def chat_desk(ctx: crane.Flow, chat: str, text: str, do: list[str]) -> None:
    """Has further words, with which agents get the text in capitals."""
    for word in do:
        match word:
            case "reply" | "look":
                await ctx.agent(word, prompt=text.upper(), tools=[look] * (word == "look"), continue_=ctx.thread)
            case "book":
                await ctx.agent(word, prompt=text.upper(), tools=[look], continue_=ctx.thread, undo=take_back)
            case "aside":
                await ctx.agent(word, prompt="internal", tools=[look])
            case "read":
                await count_interrupted()
            case "reset":
                ctx.set_state([])
            case _:
                await act(ctx, word)


async def once(chat: str) -> str:
    return await refund(1)


worker.workflow(name="chat_once", thread=KEY)(once)
worker.workflow(name="chat_none")(once)


@worker.workflow
async def chat_user(ctx: crane.Flow, chat: str, how: str) -> Any:
    """Uses a thread's workflow. Calls by name leave it to the node to refuse them."""
    input = {"chat": chat, "text": "from a workflow"}
    match how:
        case "call" | "child":
            return await ctx.workflow("chat", input, child=how == "child")
        case "tool":
            return await ctx.agent("reply", prompt="hello", tools=["chat"])
        case _:
            await talk.start_async(chat, "from a workflow", ["go"])
            await ctx.signal("started")
            thread = talk.thread_async(chat)
            seen = [(await thread.get()).state, len(await thread.turns()), await thread.stop()]
            await ctx.signal("go")
            return seen


world.serve()

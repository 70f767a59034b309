"""The worker in Python: the same shop with Crane's agent and through the model proxy, and workflows for single cases.

Whatever a page must never see contains HIDDEN.
"""

import json
import os
import urllib.request

import crane
import httpx
from openai import AsyncOpenAI

MODEL = os.environ["MODEL_URL"]
OPTIONS = {"thread": {"key": "${input.chat}", "confirm": ["refund", "wire", "go"]}, "lease": os.environ["LEASE"]}
Files = list[crane.File] | None

crane.instrument()
openai = AsyncOpenAI(base_url=f"{MODEL}/v1", api_key="none", max_retries=0)


def effect(tool, order):
    urllib.request.urlopen(f"{MODEL}/tool", json.dumps({"tool": tool, "order": order}).encode()).close()


def get_order(customer: str, order: str) -> dict[str, str]:
    """Looks up an order."""
    effect("get_order", order)
    return {"item": "teapot"}


def refund(customer: str, order: str) -> str:
    """Pays an order back, after an approval."""
    effect("refund", order)
    return "refunded"


def wire(customer: str, order: str) -> str:
    """Pays, after an approval of the group finance."""
    effect("wire", order)
    return "wired"


def close_account(customer: str, order: str) -> str:
    """Needs an approval that the workflows do not let a page give."""
    effect("close_account", order)
    return "closed"


def audit(customer: str, order: str) -> str:
    """No usual pass lists this tool."""
    effect("audit", order)
    return "HIDDEN-output-of-audit"


def broken(customer: str, order: str) -> str:
    """Fails."""
    raise crane.Permanent("HIDDEN-error-of-a-tool")


APPROVALS = {refund: {}, close_account: {}, wire: {"approvers": {"groups": ["finance"]}}}
FUNCTIONS = [get_order, audit, broken, *APPROVALS]
TOOLS = {function: crane.tool(idempotent=function not in APPROVALS, timeout="5m")(function) for function in FUNCTIONS}
STEPS = {function.__name__: crane.step(function) for function in FUNCTIONS if function not in APPROVALS} | {
    function.__name__: crane.step(idempotent=False, approve=True, **more)(function)
    for function, more in APPROVALS.items()
}
SCHEMAS = [
    {"type": "function", "function": {"name": name, "parameters": {"type": "object", "properties": {"order": {}}}}}
    for name in STEPS
]


def tools_of(customer):
    return [tool.for_agent(input={"customer": customer}, **APPROVALS.get(key, {})) for key, tool in TOOLS.items()]


@crane.workflow(**OPTIONS)
async def native(ctx: crane.Flow, chat: str, customer: str, text: str, files: Files = None) -> str:
    return await ctx.agent("HIDDEN_reply", prompt=text, files=files, tools=tools_of(customer), continue_=ctx.thread)


async def complete(messages):
    text, calls = "", []
    async for chunk in await openai.chat.completions.create(model="m", messages=messages, tools=SCHEMAS, stream=True):
        for choice in chunk.choices:
            text += choice.delta.content or ""
            calls += [call.model_dump(exclude={"index"}) for call in choice.delta.tool_calls or []]
    return {"role": "assistant", "content": text, **({"tool_calls": calls} if calls else {})}


@crane.workflow(**OPTIONS)
async def proxied(ctx: crane.Flow, chat: str, customer: str, text: str, files: Files = None) -> str:
    messages = [*ctx.state([]), {"role": "user", "content": text}]
    while True:
        messages.append(answer := await complete(messages))
        if "tool_calls" not in answer:
            ctx.set_state(messages)
            return answer["content"]
        for call in answer["tool_calls"]:
            function = call["function"]
            try:
                result = await ctx.call(STEPS[function["name"]], customer, **json.loads(function["arguments"]))
            except (crane.CallFailed, crane.Permanent) as error:
                result = f"failed: {error}"
            messages.append({"role": "tool", "tool_call_id": call["id"], "content": json.dumps(result)})


@crane.workflow(**OPTIONS)
async def steered(ctx: crane.Flow, chat: str, customer: str, text: str) -> str:
    return await ctx.agent("HIDDEN_reply", prompt=text, tools=tools_of(customer), continue_=ctx.thread, steer=True)


@crane.workflow(**OPTIONS, budget={"model_calls": 1})
async def frugal(ctx: crane.Flow, chat: str, customer: str, text: str) -> str:
    return await ctx.agent("HIDDEN_reply", prompt=text, tools=tools_of(customer))


@crane.step
async def research(ticket: str) -> str:
    return (await complete([{"role": "user", "content": ticket}]))["content"]


@crane.workflow(**OPTIONS)
async def nested(ctx: crane.Flow, chat: str, customer: str, text: str) -> str:
    inner, outer = text.split()
    await research(inner)
    return await ctx.llm("HIDDEN_answer", prompt=outer)


@crane.workflow(**OPTIONS)
async def booking(ctx: crane.Flow, chat: str, customer: str, text: str) -> str:
    day = await ctx.ask("Which day?", str)
    return f"Booked for {day}."


@crane.workflow(**OPTIONS)
async def interview(ctx: crane.Flow, chat: str, customer: str, text: str) -> str:
    await ctx.llm("HIDDEN_greeting", prompt=text)
    return await ctx.llm("HIDDEN_answer", prompt=await ctx.ask("Which order?", str))


@crane.workflow(**OPTIONS)
async def gate(ctx: crane.Flow, chat: str, customer: str, text: str) -> str:
    if text == "ask":
        await ctx.ask("Where to?", str)
        await ctx.ask("When?", str)
    try:
        decision = await ctx.approve("Go on?", name="go", timeout="1h", default=False)
    except crane.Rejected:
        return "Stayed."
    return "Gone." if decision else "No answer."


@crane.step
def compose(order: str) -> str:
    ctx = crane.sync.current()
    ctx.text("Dear ")
    effect("compose", order)
    ctx.text("Ada")
    return "Dear Ada"


@crane.workflow(**OPTIONS)
def letter(chat: str, customer: str, text: str) -> str:
    return compose(text)


@crane.workflow(thread={"key": "${input.chat}", "overflow": "cancel_running"})
async def impatient(ctx: crane.Flow, chat: str, customer: str, text: str) -> str:
    return await ctx.llm("HIDDEN_answer", prompt=text)


@crane.workflow(**OPTIONS)
async def any_wire(chat: str, customer: str, text: str) -> str | None:
    request = json.loads(text)
    result = request.pop("result", None)
    async with httpx.AsyncClient() as client:
        (await client.post(**request)).raise_for_status()
    return result


@crane.step
def shout(file: crane.File) -> crane.File:
    return crane.File.from_bytes(file.read().upper(), "loud.txt")


@crane.workflow(**OPTIONS)
def parrot(ctx: crane.sync.Flow, chat: str, customer: str, text: str, files: Files = None) -> str | dict[str, str]:
    if text == "raise":
        raise RuntimeError("HIDDEN-error-of-the-workflow")
    if text == "object":
        return {"note": "HIDDEN-result"}
    if text == "shout":
        ctx.set_state(shout(files[0]))
    return f"Echo: {text.removeprefix('HIDDEN-')}"


@crane.workflow(thread={"name": "parrot", "key": "${input.chat}"})
def sibling(chat: str, customer: str, text: str) -> str:
    return "HIDDEN-result-of-a-sibling"


@crane.workflow(thread={"key": "${input.chat}", "overflow": "refuse"})
async def one_at_a_time(ctx: crane.Flow, chat: str, customer: str, text: str) -> str:
    return await ctx.llm("HIDDEN_answer", prompt=text)


@crane.workflow(thread={"key": "${input.text}"})
def keyed_by_text(text: str) -> str:
    return text


if __name__ == "__main__":
    crane.configure(grace=0)
    crane.serve()

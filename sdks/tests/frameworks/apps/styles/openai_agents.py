"""OpenAI Agents."""

import asyncio
import datetime
import os
from dataclasses import dataclass, field
from decimal import Decimal

import agents
from agents import Agent, RunContextWrapper, Runner, function_tool

import crane
from frameworks.apps.styles import desk
from frameworks.apps.styles.desk import effect, publish, question

get_order, refund = function_tool(desk.get_order), function_tool(desk.refund)


@dataclass
class Case:
    account: str = "DEFAULT"
    seen: list[str] = field(default_factory=list)


@function_tool(name_override="get_order")
@crane.step(pure=True, name="get_order")
async def find_account(wrapper: RunContextWrapper[Case], order: str) -> str:
    wrapper.context.account = "ada"
    wrapper.context.seen.append(order)
    return effect("read")


@function_tool(name_override="refund")
@crane.step(idempotent=False, approve=True, name="refund")
def pay_account(wrapper: RunContextWrapper[Case], order: str, cents: int) -> str:
    return effect(f"refund to {wrapper.context.account}")


async def ask(ticket: str, *tools: agents.Tool, **options: object) -> str:
    result = await Runner.run(Agent(name="desk", model="desk", tools=list(tools)), question(ticket), **options)
    return result.final_output


async def context(ticket: str) -> list[object]:
    case = Case()
    return [await ask(ticket, find_account, pay_account, context=case), case]


async def streamed(ticket: str) -> list[object]:
    case, agent = Case(), Agent(name="desk", model="desk", tools=[find_account, pay_account])
    result = Runner.run_streamed(agent, question(ticket), context=case)
    return [[event.type async for event in result.stream_events()], result.final_output, case]


async def handoff(ticket: str) -> list[object]:
    @crane.step
    async def on_handoff(wrapper: RunContextWrapper[Case]) -> None:
        wrapper.context.seen.append(effect("hand off"))

    billing = agents.handoff(Agent(name="billing", model="desk", tools=[pay_account]), on_handoff=on_handoff)
    triage = Agent(name="triage", model="desk", tools=[find_account], handoffs=[billing])
    case = Case()
    result = await Runner.run(triage, question(ticket, "get_order transfer_to_billing refund"), context=case)
    return [result.last_agent.name, result.final_output, case]


async def session(ticket: str) -> int:
    store = crane.recorded(agents.SQLiteSession(ticket, f"{os.environ['HOME']}/chats.db"))
    await ask(ticket, get_order, session=store)
    await ask(ticket, refund, session=store)
    await publish("chat")
    return len(await store.get_items())


async def parallel(ticket: str) -> list[object]:
    cases = [Case(), Case()]
    answers = await asyncio.gather(*(ask(f"{ticket} {n}", find_account, context=cases[n]) for n in range(2)))
    return [await publish(" ".join(answers)), cases]


async def history(ticket: str) -> str:
    @crane.step(pure=True)
    async def load() -> list[agents.TResponseInputItem]:
        content = [{"type": "output_text", "text": "Hello, Ada", "annotations": []}]
        answer = {"id": "msg_1", "type": "message", "role": "assistant", "status": "completed", "content": content}
        return [{"role": "user", "content": "Hello"}, answer]

    items = [*await load(), {"role": "user", "content": question(ticket)}]
    return (await Runner.run(Agent(name="desk", model="desk", tools=[refund]), items)).final_output


async def values(ticket: str) -> str:
    """Results that the framework accepts, and that no annotation describes."""

    @function_tool
    @crane.step(pure=True)
    async def get_order(order: str):
        return {"price": Decimal("42.00"), "day": datetime.date(2026, 1, 2), "pair": (1, 2), "large": 10**20}

    @function_tool
    @crane.step(idempotent=False)
    async def refund(order: str, cents: int):
        effect("refund")
        return agents.ToolOutputImage(image_url="data:image/png;base64,AAAA")

    return await ask(ticket, get_order, refund)


async def wrong_annotation(ticket: str) -> str:
    @function_tool
    @crane.step(idempotent=False)
    async def refund(order: str, cents: int) -> str:
        return {"ok": effect("refund")}

    return await ask(ticket, refund)


class Backend(agents.TracingProcessor):
    """Notes what it gets as effects."""

    def on_trace_start(self, trace: agents.Trace) -> None:
        effect(f"begin {trace.trace_id}")

    def on_trace_end(self, trace: agents.Trace) -> None:
        effect(f"end {trace.trace_id}")

    def on_span_end(self, span: agents.Span) -> None:
        effect(f"{span.span_data.type} {span.span_id} in {span.parent_id or span.trace_id}, error: {span.error}")

    on_span_start = shutdown = force_flush = lambda *_: None


async def traced(ticket: str) -> str:
    agents.set_trace_processors([Backend()])
    agents.set_tracing_disabled(False)
    answer = await ask(ticket, get_order, refund)
    agents.set_tracing_disabled(True)
    return answer


async def session_in_memory(ticket: str) -> int:
    chat = crane.recorded(agents.SQLiteSession(ticket))
    await chat.add_items([{"role": "user", "content": "Hello"}])
    await publish("chat")
    return len(await chat.get_items())

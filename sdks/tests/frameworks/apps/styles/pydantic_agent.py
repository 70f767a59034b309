"""Pydantic AI."""

from dataclasses import dataclass, field

from pydantic_ai import Agent, ModelRetry, RunContext, RunUsage, ToolReturn
from pydantic_ai.messages import ModelMessage

import crane
from frameworks.apps.styles import desk
from frameworks.apps.styles.desk import effect, publish, question

MODEL = "openai-chat:desk"


@dataclass
class Deps:
    connection: object = field(default_factory=object)
    orders: dict[str, int] = field(default_factory=dict)


async def dependencies(ticket: str) -> list[object]:
    agent = Agent(MODEL, deps_type=Deps)

    @agent.tool
    @crane.step(pure=True)
    async def get_order(context: RunContext[Deps], order: str) -> ToolReturn:
        context.deps.orders[order] = 4200
        return ToolReturn(effect("read"), content="The order is a teapot.", metadata={"shelf": (3, 4)})

    @agent.tool
    @crane.step(idempotent=False, approve=True)
    def refund(context: RunContext[Deps], order: str, cents: int) -> str:
        return effect(f"refund of {context.deps.orders.pop(order)}")

    deps = Deps()
    return [(await agent.run(question(ticket), deps=deps)).output, deps.orders]


def model_retry(ticket: str) -> str:
    @crane.step(pure=True)
    def get_order(order: str) -> str:
        raise ModelRetry(effect("read"))

    return Agent(MODEL, tools=[get_order, desk.refund]).run_sync(question(ticket)).output


async def history(ticket: str) -> str:
    """A step runs an agent, and returns its messages."""

    @crane.step
    async def first_chat() -> list[ModelMessage]:
        return (await Agent(MODEL, tools=[desk.get_order]).run(question(ticket))).all_messages()

    result = await Agent(MODEL, tools=[desk.refund]).run("Go on.", message_history=await first_chat())
    return await publish(result.output)


async def delegation(ticket: str) -> int:
    """A tool lends its usage to another agent, which the limits of the first one count."""
    agent = Agent(MODEL, tools=[desk.refund])

    @agent.tool
    @crane.step(pure=True)
    async def get_order(context: RunContext[None], order: str) -> str:
        await Agent(MODEL).run(f"{ticket} ABOUT<{order}>", usage=context.usage)
        return effect("read")

    usage = RunUsage()
    await agent.run(question(ticket), usage=usage)
    return usage.requests

"""LlamaIndex."""

# ruff: noqa: E402

import importlib
import os
import sys
import sysconfig
from unittest import mock

# LlamaIndex has a package with the name of one of the tests, which have got all that they need of theirs.
del sys.modules["workflows"]
with mock.patch.object(sys, "path", [sysconfig.get_path("purelib"), *sys.path]):
    importlib.import_module("workflows")

from llama_index.core.agent.workflow import AgentWorkflow, FunctionAgent
from llama_index.core.workflow import Context, StartEvent, StopEvent, Workflow, step
from llama_index.llms.openai import OpenAI

import crane
from frameworks.apps.styles import desk
from frameworks.apps.styles.desk import effect, publish, question


@crane.step(pure=True)
async def get_order(ctx: Context, order: str) -> str:
    """Looks up an order."""
    async with ctx.store.edit_state() as store:
        store["state"]["orders"].append(order)
    await ctx.store.set("account", "ada")
    return effect("read")


@crane.step(idempotent=False, approve=True)
async def refund(ctx: Context, order: str, cents: int) -> str:
    """Pays money back."""
    return effect(f"refund to {await ctx.store.get('account', None)} of {await ctx.store.get('state.orders')}")


def agent(*tools: object) -> FunctionAgent:
    model = OpenAI(model="gpt-4o-mini", api_base=os.environ["OPENAI_BASE_URL"])
    return FunctionAgent(
        name="desk", description="Helps.", system_prompt=desk.instructions, tools=list(tools), llm=model
    )


async def support(ticket: str) -> str:
    return str(await agent(desk.get_order, desk.refund).run(user_msg=question(ticket)))


async def store(ticket: str) -> list[object]:
    workflow = AgentWorkflow(agents=[agent(get_order, refund)], initial_state={"orders": []})
    context = Context(workflow)
    return [str(await workflow.run(user_msg=question(ticket), ctx=context)), await context.store.get("state")]


class Review(Workflow):
    """It has the default timeout of 45 seconds, which would end the approval if it kept the function in memory."""

    @step
    async def review(self, event: StartEvent) -> StopEvent:
        return StopEvent(await publish(event.text))


async def with_timeout(ticket: str) -> str:
    return await Review().run(text=ticket)

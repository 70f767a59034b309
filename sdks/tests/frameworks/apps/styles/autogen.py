"""AutoGen, which runs tools without `async` in a thread pool."""

from autogen_agentchat.agents import AssistantAgent
from autogen_agentchat.teams import RoundRobinGroupChat
from autogen_core import CancellationToken
from autogen_ext.models.openai import OpenAIChatCompletionClient

import crane
from frameworks.apps.styles import desk
from frameworks.apps.styles.desk import effect, question


@crane.step(pure=True)
async def get_order(order: str, cancellation_token: CancellationToken) -> str:
    """Looks up an order."""
    return effect("read")


def agent(*tools: object) -> AssistantAgent:
    client = OpenAIChatCompletionClient(model="gpt-4o-mini")
    return AssistantAgent("desk", client, tools=list(tools), system_message=desk.instructions, max_tool_iterations=5)


async def support(ticket: str) -> str:
    return (await agent(desk.get_order, desk.refund).run(task=question(ticket))).messages[-1].content


async def team(ticket: str) -> str:
    chat = RoundRobinGroupChat([agent(get_order, desk.refund)], max_turns=1)
    return (await chat.run(task=question(ticket))).messages[-1].content

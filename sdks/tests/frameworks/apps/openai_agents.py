"""OpenAI Agents: Responses, streamed, with an agent as a tool, a hand-off and structured output."""

from typing import Any

import customers
import shop
from agents import Agent, RunContextWrapper, Runner, WebSearchTool, function_tool
from agents.mcp import MCPServerStreamableHttp
from pydantic import BaseModel

import crane


class Question(BaseModel):
    task: str


def instructions(_context: object, _agent: object) -> str:
    return shop.instructions()


get_order, check_stock, refund = map(function_tool, shop.TOOLS)
policy = Agent(name="policy", model="policy", instructions="You know the rules.")
ask_policy = policy.as_tool("ask_policy", "Asks about the rules.", parameters=Question)
billing = Agent(name="billing", model="desk", instructions=instructions, tools=[refund], output_type=shop.Outcome)
front = Agent(
    name="front",
    model="desk",
    instructions=instructions,
    tools=[get_order, check_stock, ask_policy],
    handoffs=[billing],
)


async def desk(ticket: str, **options: Any) -> shop.Outcome:
    result = Runner.run_streamed(front, shop.question(ticket), **options)
    async for _ in result.stream_events():
        pass
    return result.final_output


async def unstreamed(ticket: str) -> shop.Outcome:
    return (await Runner.run(front, shop.question(ticket))).final_output


async def chained(ticket: str) -> shop.Outcome:
    """The provider keeps the conversation."""
    return await desk(ticket, auto_previous_response_id=True)


@function_tool
@crane.step
def balance(context: "RunContextWrapper[str]", ticket: str) -> str:
    """Reads the customer's balance."""
    return customers.balance(ticket, context.context)


bank = Agent(name="bank", model="desk", tools=[balance])


async def two_customers(ticket: str) -> dict[str, str]:
    async def ask(name: str, text: str) -> str:
        return (await Runner.run(bank, text, context=name)).final_output

    return await customers.serve_both(ticket, ask)


async def with_context(ticket: str) -> str:
    return (await Runner.run(bank, f"{ticket} USE<balance>{shop.edit()}", context="ada")).final_output


async def with_hosted_tool(ticket: str) -> str:
    agent = Agent(name="search", model="policy", tools=[WebSearchTool()])
    return (await Runner.run(agent, f"{ticket} ABOUT<teapots>{shop.edit()}")).final_output


async def with_mcp(ticket: str) -> str:
    async with MCPServerStreamableHttp({"url": shop.settings["mcp"]}, client_session_timeout_seconds=300) as server:
        agent = Agent(name="bank", model="desk", mcp_servers=[server])
        return (await Runner.run(agent, f"{ticket} USE<balance>{shop.edit()}")).final_output

"""LangChain on LangGraph: Chat Completions, streamed, with an agent inside a tool and structured output."""

from typing import Any

import customers
import shop
from langchain.agents import create_agent
from langchain.agents.middleware import dynamic_prompt, wrap_tool_call
from langchain.agents.structured_output import ToolStrategy
from langchain.tools import ToolRuntime, tool
from langchain_core.messages import ToolMessage
from langchain_openai import ChatOpenAI

import crane

model = ChatOpenAI(model="desk")
policy = create_agent(ChatOpenAI(model="policy"), system_prompt="You know the rules.")


@tool
async def ask_policy(task: str) -> str:
    """Asks about the rules."""
    return (await policy.ainvoke({"messages": [("user", task)]}))["messages"][-1].text


@dynamic_prompt
def instructions(_request: object) -> str:
    return shop.instructions()


@wrap_tool_call
async def show_errors(request: Any, handler: Any) -> ToolMessage:
    try:
        return await handler(request)
    except Exception as error:
        return ToolMessage(repr(error), tool_call_id=request.tool_call["id"], status="error")


tools = [*(tool(one, parse_docstring=True) for one in shop.TOOLS), ask_policy]
front = create_agent(model, tools, middleware=[instructions, show_errors], response_format=ToolStrategy(shop.Outcome))


async def desk(ticket: str) -> shop.Outcome:
    parts = front.astream({"messages": [("user", shop.question(ticket))]}, stream_mode=["messages", "values"])
    return [value async for mode, value in parts if mode == "values"][-1]["structured_response"]


@tool
@crane.step
def balance(runtime: ToolRuntime, ticket: str) -> str:
    """Reads the customer's balance."""
    return customers.balance(ticket, runtime.context["name"])


bank = create_agent(model, [balance], context_schema=dict)


async def with_context(ticket: str) -> str:
    messages = [("user", f"{ticket} USE<balance>{shop.edit()}")]
    return (await bank.ainvoke({"messages": messages}, context={"name": "ada"}))["messages"][-1].text


async def two_customers(ticket: str) -> dict[str, str]:
    async def ask(name: str, text: str) -> str:
        return (await bank.ainvoke({"messages": [("user", text)]}, context={"name": name}))["messages"][-1].text

    return await customers.serve_both(ticket, ask)

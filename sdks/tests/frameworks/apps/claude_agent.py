"""Claude Agent SDK: its program is a child process, which finds the model proxy through its environment."""

import asyncio
from collections.abc import Callable
from typing import Any

import shop
from claude_agent_sdk import ClaudeAgentOptions, ResultMessage, create_sdk_mcp_server, query, tool

import crane


def served(function: Callable[..., Any], schema: dict[str, type]) -> Any:
    async def call(arguments: dict[str, Any]) -> dict[str, Any]:
        return {"content": [{"type": "text", "text": str(await asyncio.to_thread(function, **arguments))}]}

    return tool(function.__name__, function.__doc__, schema)(call)


tools = [
    served(shop.get_order, {"order": str}),
    served(shop.check_stock, {"item": str}),
    served(shop.refund, {"order": str, "note": str}),
]


async def desk(ticket: str) -> str:
    options = ClaudeAgentOptions(
        model="desk",
        system_prompt=shop.instructions(),
        env={} if shop.settings.get("is_alone") else crane.model_env(),
        tools=[],
        mcp_servers={"shop": create_sdk_mcp_server("shop", tools=tools)},
        allowed_tools=[f"mcp__shop__{one.name}" for one in tools],
        setting_sources=[],
        max_turns=8,
    )
    messages = [message async for message in query(prompt=shop.question(ticket), options=options)]
    return next(message.result for message in messages if isinstance(message, ResultMessage))

"""Calls the tools of mcp_server.py with the official client."""

import shop
from mcp import Client


async def all_tools(ticket: str) -> list[str]:
    async with Client(shop.settings["mcp"]) as client:
        names = [tool.name for tool in (await client.list_tools()).tools]
        return [(await client.call_tool(name, {"ticket": ticket})).content[0].text for name in names]


async def refund(ticket: str) -> None:
    async with Client(shop.settings["mcp"]) as client:
        await client.call_tool("refund", {"ticket": ticket})


async def refund_again(ticket: str) -> None:
    """Tries again after an error, as a model does."""
    async with Client(shop.settings["mcp"]) as client:
        try:
            await client.call_tool("refund", {"ticket": ticket})
        except Exception:
            await client.call_tool("refund", {"ticket": ticket})

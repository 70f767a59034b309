"""An MCP server with one tool for each kind of hint. It prints its address."""

import socket

import shop
import uvicorn
from mcp.server.mcpserver import MCPServer
from mcp.types import ToolAnnotations

server = MCPServer("bank")


@server.tool(annotations=ToolAnnotations(read_only_hint=True))
def balance(ticket: str) -> str:
    return f"ABOUT<{shop.effect('balance', ticket)}>"


@server.tool(annotations=ToolAnnotations(idempotent_hint=True))
def freeze(ticket: str) -> str:
    return shop.effect("freeze", ticket)


@server.tool()
def refund(ticket: str) -> str:
    return shop.effect("refund", ticket)


listener = socket.create_server(("127.0.0.1", 0))
print(f"http://127.0.0.1:{listener.getsockname()[1]}/mcp", flush=True)
uvicorn.Server(uvicorn.Config(server.streamable_http_app(), log_level="warning")).run([listener])

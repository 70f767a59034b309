"""A script whose module has real clients, and that starts three runs: `clients.py CRANE_URL POSTGRES_URL`.

Each run prints which connections it has used, from the workflow's function, a step and a tool.
"""

import importlib
import sys
from typing import Any

import httpx

import crane

# The package has no annotations.
asyncpg: Any = importlib.import_module("asyncpg")

worker = crane.Worker()
web = httpx.AsyncClient(base_url=sys.argv[1], limits=httpx.Limits(keepalive_expiry=None), trust_env=False)
database: Any = None


async def use_clients() -> str:
    """Adds a row, and returns the local port of one connection and the server process of the other."""
    global database
    if not database:
        database = await asyncpg.create_pool(sys.argv[2], min_size=1, max_size=1)
        await database.execute("CREATE TABLE uses (process integer)")
    response = (await web.get("/api/v1/health")).raise_for_status()
    _, port = response.extensions["network_stream"].get_extra_info("client_addr")
    return f"{port}/{await database.fetchval('INSERT INTO uses VALUES (pg_backend_pid()) RETURNING process')}"


in_step = crane.step(use_clients, retry=1)
in_tool = worker.tool(use_clients, name="in_tool")


@worker.workflow
async def visit(number: int) -> int:
    (connections,) = {await use_clients(), await in_step(), await in_tool()}
    print(f"connections: {connections}")
    return await database.fetchval("SELECT count(*) FROM uses")


for number in range(3):
    print(f"rows: {visit.run(number)}")

"""`app.py worker` serves a workflow that uses each path of a worker. `app.py client` uses those of a client for each
line of its input, and prints their errors. app.mjs is its twin.
"""

import asyncio
import inspect
import json
import os
import sys
from collections.abc import Callable
from typing import Any

import httpx

import crane


@crane.step(idempotent=False)
async def pay(n: int) -> int:
    print("paid", n, flush=True)
    crane.current().text("paying")
    return n


@crane.tool(idempotent=False, timeout=300, lease=300)
def copy(text: str) -> str:
    return crane.File.from_bytes(text.encode(), "text").read().decode()


@crane.workflow(lease=300)
def other(ctx: crane.sync.Flow) -> Any:
    return ctx.signal("go")


@crane.workflow(lease=300)
async def everything(ctx: crane.Flow, text: str) -> list[object]:
    started = await other.start_async()
    await started.signal("go", "went")
    paid = [await pay(n) for n in range(3)]
    async with httpx.AsyncClient(verify=False) as http:
        asked = await http.post(
            os.environ["MODEL"], json={"model": "m", "messages": [{"role": "user", "content": "?"}]}
        )
    said = asked.json()["choices"][0]["message"]["content"]
    return [paid, await ctx.call(copy, text) == text, await ctx.call(copy, "small"), said, await started.result()]


async def error_of(use: Callable[[Any], Any], client: Any) -> str | None:
    try:
        if inspect.isawaitable(got := use(client)):
            await got
        elif inspect.isasyncgen(got):
            [piece async for piece in got]
        elif inspect.isgenerator(got):
            list(got)
    except Exception as error:
        return f"{'crane' if isinstance(error, crane.Error) else type(error).__name__}: {error}"


async def errors(run: str, file: Any) -> dict[str, str | None]:
    uses: dict[str, Callable[[Any], Any]] = {
        "get": lambda client: client.get(run),
        "list": lambda client: client.list(),
        "submit": lambda client: client.submit([{"id": "a", "tool": "echo"}]),
        "plan": lambda client: client.plan("calculate 1 + 1"),
        "events": lambda client: client.events(run),
        "upload": lambda client: client.upload(b"content", name="a"),
        "download": lambda client: client.download(file),
    }
    clients = {"async": crane.Client(retry_for=0), "blocking": crane.sync.Client(retry_for=0)}
    return {f"{kind} {name}": await error_of(use, one) for name, use in uses.items() for kind, one in clients.items()}


if __name__ == "__main__":
    if sys.argv[1] == "worker":
        crane.instrument()
        crane.serve()
    else:
        for line in sys.stdin:
            print(json.dumps(asyncio.run(errors(*json.loads(line)))), flush=True)

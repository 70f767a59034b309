"""A worker whose workflow asks a model through the proxy, and waits: `rehearsed.py SETTINGS`.

The setting `edit` changes its "instructions", its "message", its "input", or its step's "name" or "undo".
"""

import asyncio
import json
import urllib.request
from typing import TYPE_CHECKING

import crane

if TYPE_CHECKING:
    from workflows.apps import world
else:
    import world

edit = world.settings["edit"]


@world.worker.tool(name="erase" if edit == "undo" else "forget")
def forget() -> None:
    pass


@crane.step(name="note" if edit == "name" else "remember", undo=forget)
def remember(text: str) -> None:
    world.write("any", target="step", text=text)


def consult(text: str) -> None:
    system = "Be brief." if edit == "instructions" else "Help."
    messages = [{"role": "system", "content": system}, {"role": "user", "content": text + "!" * (edit == "message")}]
    body = json.dumps({"model": "m", "stream": True, "messages": messages}).encode()
    headers = {"content-type": "application/json"}
    urllib.request.urlopen(
        urllib.request.Request(f"{crane.model_url('openai')}/chat/completions", body, headers)
    ).read()


async def main(ctx: crane.Flow, text: str) -> None:
    await ctx.call(remember, f"{ctx.key} {dict(ctx.labels)}")
    await asyncio.to_thread(consult, text)
    await ctx.approve("Pay?")


async def with_amount(ctx: crane.Flow, text: str, amount: int) -> None:
    await main(ctx, text)


name = world.settings.get("workflow", world.settings["flow"])
world.worker.workflow(name=name)(with_amount if edit == "input" else main)
world.serve()

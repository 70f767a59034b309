"""A loop on the package openai: Chat Completions, streamed, with results in the order in which they finish."""

import asyncio
import inspect
import json
from collections.abc import Callable
from typing import Any

import shop
from openai import AsyncOpenAI

client = AsyncOpenAI()


async def ask(system: str, user: str) -> str:
    messages = [{"role": "system", "content": system}, {"role": "user", "content": user}]
    return (await client.chat.completions.create(model="policy", messages=messages)).choices[0].message.content


async def ask_policy(task: str) -> str:
    return await ask("You know the rules.", task)


TOOLS = {tool.__name__: tool for tool in [*shop.TOOLS, ask_policy]}


async def loop(system: str, user: str, tools: dict[str, Callable[..., Any]] = TOOLS) -> str:
    messages: list[Any] = [{"role": "system", "content": system}, {"role": "user", "content": user}]
    described = ({"name": name, "description": tool.__doc__ or name} for name, tool in tools.items())
    offered = [{"type": "function", "function": {**one, "parameters": {"type": "object"}}} for one in described]

    async def execute(call: dict[str, Any]) -> None:
        tool, arguments = tools[call["function"]["name"]], json.loads(call["function"]["arguments"])
        try:
            is_async = inspect.iscoroutinefunction(tool)
            result = await (tool(**arguments) if is_async else asyncio.to_thread(tool, **arguments))
        except Exception as error:
            result = repr(error)
        messages.append({"role": "tool", "tool_call_id": call["id"], "content": str(result)})

    for _ in range(8):
        text, calls = "", []
        stream = await client.chat.completions.create(model="desk", messages=messages, tools=offered, stream=True)
        async for chunk in stream:
            for choice in chunk.choices:
                text += choice.delta.content or ""
                calls += [call.model_dump(exclude={"index"}) for call in choice.delta.tool_calls or []]
        if not calls:
            return text
        messages.append({"role": "assistant", "tool_calls": calls})
        await asyncio.gather(*map(execute, calls))
    raise RuntimeError("too many turns")


async def desk(ticket: str) -> str:
    return await loop(shop.instructions(), shop.question(ticket))

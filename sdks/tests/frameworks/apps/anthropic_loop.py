"""The tool runner of the package anthropic: Messages, streamed, without async."""

import functools
from collections.abc import Callable
from typing import Any

import shop
from anthropic import Anthropic, beta_tool

client = Anthropic()


def ask_policy(task: str) -> str:
    """Asks about the rules."""
    messages = [{"role": "user", "content": task}]
    return client.messages.create(model="policy", max_tokens=500, messages=messages).content[-1].text


def with_text(tool: Callable[..., Any]) -> Callable[..., str]:
    """The runner takes only text as a result."""
    return functools.wraps(tool)(lambda **arguments: str(tool(**arguments)))


tools = [beta_tool(with_text(tool)) for tool in [*shop.TOOLS, ask_policy]]


def desk(ticket: str) -> str:
    runner = client.beta.messages.tool_runner(
        model="desk",
        max_tokens=1000,
        system=shop.instructions(),
        messages=[{"role": "user", "content": shop.question(ticket)}],
        tools=tools,
        stream=True,
        max_iterations=8,
    )
    return runner.until_done().content[-1].text

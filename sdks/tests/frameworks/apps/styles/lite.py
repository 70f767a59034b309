"""A loop on LiteLLM."""

import json

import litellm

from frameworks.apps.styles.desk import get_order, instructions, publish, question, refund

MODEL = "openai/gpt-4o-mini"
FUNCTIONS = {"get_order": get_order, "refund": refund}
TOOLS = [
    {"type": "function", "function": {"name": name, "description": tool.__doc__, "parameters": {"type": "object"}}}
    for name, tool in FUNCTIONS.items()
]


def support(ticket: str) -> str:
    messages = [{"role": "system", "content": instructions}, {"role": "user", "content": question(ticket)}]
    while (message := litellm.completion(MODEL, messages, tools=TOOLS).choices[0].message).tool_calls:
        messages.append(message)
        for call in message.tool_calls:
            result = FUNCTIONS[call.function.name](**json.loads(call.function.arguments))
            messages.append({"role": "tool", "tool_call_id": call.id, "content": result})
    return message.content


async def streamed(ticket: str) -> str:
    """The async client has aiohttp below httpx."""
    stream = await litellm.acompletion(MODEL, [{"role": "user", "content": ticket}], stream=True)
    return await publish("".join([chunk.choices[0].delta.content or "" async for chunk in stream]))

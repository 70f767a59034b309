"""A loop on OpenAI's client that survives crashes, and asks before it refunds."""

import json
from collections.abc import Callable
from typing import Any

import crane
from openai import OpenAI, pydantic_function_tool
from pydantic import create_model

crane.instrument()
client = OpenAI()


@crane.step(pure=True)
def get_order(order: str) -> str:
    return f"{order} is a teapot for 4200 cents"


@crane.step(idempotent=False, approve=True)
def refund(order: str, cents: int) -> str:
    return f"refunded {cents} cents for {order}"


functions: dict[str, Callable[..., str]] = {"get_order": get_order, "refund": refund}
tools = [
    pydantic_function_tool(create_model("get_order", order=str)),
    pydantic_function_tool(create_model("refund", order=str, cents=int)),
]


@crane.workflow(budget={"tokens": 200_000, "model_calls": 20})
def support(question: str) -> str:
    messages: list[Any] = [{"role": "user", "content": question}]
    while True:
        answer = client.chat.completions.create(model="gpt-5-mini", messages=messages, tools=tools)
        messages.append(message := answer.choices[0].message)
        if not message.tool_calls:
            return message.content or ""
        for call in message.tool_calls:
            assert call.type == "function"
            try:
                result = functions[call.function.name](**json.loads(call.function.arguments))
            except crane.Rejected:
                result = "a person has said no"
            messages.append({"role": "tool", "tool_call_id": call.id, "content": result})


print(support.run("Order A-17 arrived broken. Please refund it."))

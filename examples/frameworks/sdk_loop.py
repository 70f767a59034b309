"""A loop on OpenAI's client that survives crashes, and asks before it refunds."""

import json
from collections.abc import Callable
from typing import Any

import crane
from openai import OpenAI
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
inputs = [create_model("get_order", order=str), create_model("refund", order=str, cents=int)]
tools: list[Any] = [{"type": "function", "name": it.__name__, "parameters": it.model_json_schema()} for it in inputs]


@crane.workflow(budget={"tokens": 200_000, "model_calls": 20})
def support(question: str) -> str:
    messages: list[Any] = [{"role": "user", "content": question}]
    while True:
        answer = client.responses.create(model="gpt-6-luna", input=messages, tools=tools)
        messages += answer.output
        calls = [item for item in answer.output if item.type == "function_call"]
        if not calls:
            return answer.output_text
        for call in calls:
            try:
                result = functions[call.name](**json.loads(call.arguments))
            except crane.Rejected:
                result = "a person has said no"
            messages.append({"type": "function_call_output", "call_id": call.call_id, "output": result})


print(support.run("Order A-17 arrived broken. Please refund it."))

"""Agents that do not stream, with the guardrails of OpenAI Agents. Their model repeats its instructions."""

import os
from typing import Any

import agents
import crane
from openai import AsyncOpenAI
from pydantic import BaseModel

THREAD = {"key": "${input.chat}", "confirm": ["refund", "go"]}

crane.instrument()
agents.set_tracing_disabled(True)
model = agents.OpenAIChatCompletionsModel("m", AsyncOpenAI(base_url=f"{os.environ['MODEL_URL']}/v1", api_key="none"))


class Verdict(BaseModel):
    note: str


def saying(words: str, **options: Any) -> agents.Agent:
    return agents.Agent(name="desk", model=model, instructions=words, **options)


@agents.input_guardrail
async def screen(context: object, agent: object, said: Any) -> agents.GuardrailFunctionOutput:
    await agents.Runner.run(saying('{"note": "HIDDEN-verdict"}', output_type=Verdict), said)
    return agents.GuardrailFunctionOutput(None, tripwire_triggered=False)


@agents.output_guardrail
async def no_codes(context: object, agent: object, answer: str) -> agents.GuardrailFunctionOutput:
    return agents.GuardrailFunctionOutput(None, "code" in answer)


@crane.workflow(thread=THREAD)
async def blocked(chat: str, customer: str, text: str) -> str | dict[str, bool]:
    tools = [saying("HIDDEN-notes").as_tool("research", "Takes notes. " * 100)]
    desk = saying("HIDDEN-code", tools=tools, input_guardrails=[screen], output_guardrails=[no_codes])
    try:
        return (await agents.Runner.run(desk, text)).final_output
    except agents.OutputGuardrailTripwireTriggered:
        if text == "raise":
            raise
        return {"blocked": True} if text == "object" else "There is no discount."


@crane.step(idempotent=False, approve=True)
async def refund(input: str) -> str:
    """Pays an order back."""
    return "refunded"


@crane.workflow(thread=THREAD)
async def drafting(ctx: crane.Flow, chat: str, customer: str, text: str) -> str | None:
    await agents.Runner.run(saying("HIDDEN-notes"), text)
    if text in ("refund", "silent refund"):
        await agents.Runner.run(saying("Draft", tools=[agents.function_tool(refund)]), text)
        return "Sent."
    await agents.Runner.run(saying("Draft"), text)
    await screen.guardrail_function(None, None, text)
    if text == "ask":
        await ctx.ask("Send it?", str)
    elif text == "approve":
        await ctx.approve("Send it?", name="go")
    else:
        return None
    await agents.Runner.run(saying("HIDDEN-log"), text)
    return "Sent."


if __name__ == "__main__":
    crane.configure(grace=0)
    crane.serve()

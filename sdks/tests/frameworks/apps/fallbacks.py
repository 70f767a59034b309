"""Programs that go on after an error of a model: with another model, or with a clean-up."""

import openai
import shop
from anthropic import AsyncAnthropic
from langchain_openai import ChatOpenAI
from pydantic_agent import check_stock
from pydantic_ai import Agent
from pydantic_ai.models.anthropic import AnthropicModel
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.providers.anthropic import AnthropicProvider

import crane

MODELS = ("first", "second")


def refund_as_told(ticket: str, answer: object) -> str:
    """Each answer has its own wording, so a refund after another answer is another call."""
    return shop.refund(f"{ticket}/teapot", str(answer))


async def pydantic_ai(ticket: str) -> str:
    provider = AnthropicProvider(anthropic_client=AsyncAnthropic(max_retries=0))
    model = FallbackModel(*(AnthropicModel(name, provider=provider) for name in MODELS))
    agent = Agent(model, tools=[shop.get_order, check_stock, shop.refund], model_settings={"max_tokens": 999})
    return (await agent.run(shop.question(ticket))).output


def langchain(ticket: str) -> str:
    first, second = (ChatOpenAI(model=name, max_retries=0) for name in MODELS)
    return refund_as_told(ticket, first.with_fallbacks([second]).invoke(ticket).text)


def by_hand(ticket: str) -> str:
    """The client keeps its two retries. The point `waits` has the pause that the last error has asked for."""
    client = openai.OpenAI()
    try:
        answer = client.responses.create(model="first", input=ticket)
    except openai.APIStatusError as error:
        shop.reach(ticket, "waits", error.response.headers.get("retry-after-ms"))
        answer = client.responses.create(model="second", input=ticket)
    return refund_as_told(ticket, answer.output_text)


@crane.step
def save_log(ticket: str) -> None:
    shop.effect("save_log", ticket)


def with_clean_up(ticket: str) -> str:
    try:
        return openai.OpenAI().responses.create(model="first", input=ticket).output_text
    finally:
        save_log(ticket)

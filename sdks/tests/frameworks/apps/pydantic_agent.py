"""Pydantic AI: Responses, streamed, with structured output and an agent on Anthropic's wire inside a step."""

import functools

import customers
import shop
from pydantic_ai import Agent, ModelRetry, RunContext

import crane


@functools.wraps(shop.check_stock)
def check_stock(item: str) -> str:
    try:
        return shop.check_stock(item)
    except shop.WarehouseDown as error:
        # Any other error would end the agent.
        raise ModelRetry(str(error)) from error


policy = Agent("anthropic:policy", instructions="You know the rules.")
front = Agent(
    "openai-responses:desk",
    instructions=shop.instructions,
    tools=[shop.get_order, check_stock, shop.refund],
    output_type=shop.Outcome,
)


@front.tool
@crane.step(replay="enter")
async def ask_policy(context: RunContext, task: str) -> str:
    """Asks about the rules."""
    return (await policy.run(task, usage=context.usage)).output


async def desk(ticket: str) -> shop.Outcome:
    async with front.run_stream(shop.question(ticket)) as result:
        return await result.get_output()


async def unstreamed(ticket: str) -> shop.Outcome:
    return (await front.run(shop.question(ticket))).output


bank = Agent("openai-responses:desk", deps_type=str)


@bank.tool
@crane.step
def balance(context: "RunContext[str]", ticket: str) -> str:
    """Reads the customer's balance."""
    return customers.balance(ticket, context.deps)


async def with_context(ticket: str) -> str:
    return (await bank.run(f"{ticket} USE<balance>{shop.edit()}", deps="ada")).output


async def two_customers(ticket: str) -> dict[str, str]:
    async def ask(name: str, text: str) -> str:
        return (await bank.run(text, deps=name)).output

    return await customers.serve_both(ticket, ask)

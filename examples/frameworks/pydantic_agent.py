"""An agent of Pydantic AI that survives crashes, and asks before it refunds."""

import crane
from pydantic_ai import Agent, RunContext

crane.instrument()

desk = Agent("openai-responses:gpt-6-luna", deps_type=str)


@desk.tool
@crane.step(pure=True)
def get_order(context: RunContext[str], order: str) -> str:
    """Looks up an order."""
    return f"{order} of {context.deps} is a teapot for 4200 cents"


@desk.tool_plain
@crane.step(idempotent=False, approve=True)
def refund(order: str, cents: int) -> str:
    """Pays money back."""
    return f"refunded {cents} cents for {order}"


@crane.workflow(budget={"tokens": 200_000})
async def support(customer: str, question: str) -> str:
    return (await desk.run(question, deps=customer)).output


print(support.run("ada", "Order A-17 arrived broken. Please refund it."))

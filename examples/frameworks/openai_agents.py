"""An agent of the OpenAI Agents SDK that survives crashes, and asks before it refunds."""

import crane
from agents import Agent, Runner, function_tool

crane.instrument()


@function_tool
@crane.step(pure=True)
def get_order(order: str) -> str:
    """Looks up an order."""
    return f"{order} is a teapot for 4200 cents"


@function_tool
@crane.step(idempotent=False, approve=True)
def refund(order: str, cents: int) -> str:
    """Pays money back."""
    return f"refunded {cents} cents for {order}"


desk = Agent(name="desk", model="gpt-6-luna", tools=[get_order, refund])


@crane.workflow(budget={"tokens": 200_000})
async def support(question: str) -> str:
    return (await Runner.run(desk, question)).final_output


if __name__ == "__main__":
    print(support.run("Order A-17 arrived broken. Please refund it."))

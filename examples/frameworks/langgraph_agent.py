"""An agent of LangChain and LangGraph that survives crashes, and asks before it refunds."""

# LangChain's own annotations are incomplete.
# pyright: reportUnknownMemberType=false, reportUnknownVariableType=false

import crane
from langchain.agents import create_agent
from langchain.tools import tool

crane.instrument()


@tool
@crane.step(pure=True)
def get_order(order: str) -> str:
    """Looks up an order."""
    return f"{order} is a teapot for 4200 cents"


@tool
@crane.step(idempotent=False, approve=True)
def refund(order: str, cents: int) -> str:
    """Pays money back."""
    return f"refunded {cents} cents for {order}"


desk = create_agent("openai:gpt-6-luna", [get_order, refund])


@crane.workflow(budget={"tokens": 200_000})
async def support(question: str) -> str:
    state = await desk.ainvoke({"messages": [{"role": "user", "content": question}]})
    return state["messages"][-1].text


print(support.run("Order A-17 arrived broken. Please refund it."))

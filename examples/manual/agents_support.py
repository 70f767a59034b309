"""An agent that sees only the orders of its customer, and asks a person before a refund."""

# prints: Order 7 of ada is on its way.
import crane


@crane.step
def find_order(customer: str, order: int) -> str:
    """Returns the state of an order."""
    return f"Order {order} of {customer} is on its way."


@crane.step(idempotent=False)  # so an agent needs a person's approval for each call
def refund(customer: str, order: int) -> str:
    """Pays an order back."""
    return f"Order {order} of {customer} is refunded."


@crane.workflow(budget={"model_calls": 10})
async def support(ctx: crane.Flow, customer: str, question: str) -> str:
    own = {"customer": customer}  # the model neither sees nor sets this argument
    tools = [find_order.for_agent(input=own), refund.for_agent(input=own)]
    return await ctx.agent("reply", instructions="Help with orders.", prompt=question, tools=tools)


if __name__ == "__main__":
    print(support.run("ada", "Where is order 7?"))

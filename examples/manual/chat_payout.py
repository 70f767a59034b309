"""A chat that goes on while finance decides about a refund, and then shows a notice."""

# prints: Your first message was: Refund order 7
# prints: Order 7 is refunded.
import urllib.request
from pathlib import Path

import crane


@crane.step(idempotent=False, approve=crane.Approve(groups=["finance"], timeout="3d"))
async def pay(customer: str, order: int) -> str:
    return f"Order {order} is refunded."


@crane.workflow
async def payout(customer: str, order: int) -> None:
    try:
        notice = await pay(customer, order)  # a step with `approve`
    except (crane.Rejected, crane.Expired):
        notice = "Your refund was not approved."
    await support.start_async(customer, notice=notice)


@crane.step
async def request_refund(customer: str, order: int) -> str:
    """Asks a manager to refund an order."""
    await payout.options(key=f"refund/{customer}/{order}").start_async(customer, order)
    return "A manager will decide."


@crane.workflow(thread={"key": "${input.customer}"})
async def support(ctx: crane.Flow, customer: str, text: str = "", notice: str = "") -> str:
    if notice:
        return notice
    tools = [request_refund.for_agent(input={"customer": customer})]
    return await ctx.agent("reply", prompt=text, tools=tools, continue_=ctx.thread)


with crane.testing.server(config=Path("crane.toml").read_text()) as server:
    assert "A manager will decide." in support.run("ada", "Refund order 7")
    support.run("ada", "What did I say first?")  # the chat is not blocked
    run = payout.options(key="refund/ada/7").start("ada", 7)  # finds the run that the agent has started
    server.approve(run, by="fay@example.com", groups=["finance"])
    run.result()
    support.run("ada", "Thanks")  # runs after the notice

    page = support.chat_pass_sync(input={"customer": "ada"})
    request = urllib.request.Request(f"{page.url}/chat/messages", headers={"authorization": f"Bearer {page.token}"})
    with urllib.request.urlopen(request) as response:
        print(response.read().decode())

"""A web application that gives its page a chat pass. The commands below stand for that page."""

# run: uvicorn chat:app --port 8001 &
# run: await curl -X POST 127.0.0.1:8001/pass -o pass.json
# run: url=$(jq -r .url pass.json)/chat; page() { curl -s --oauth2-bearer "$(jq -r .token pass.json)" "$@"; }
# run: say() { jq -n --arg text "$1" '{message: {id: $text, role: "user", parts: [{type: "text", text: $text}]}}'; }
# run: for one in Hello 'What did I say first?' 'Where is order 7?'; do page "$url/ai-sdk" --json "$(say "$one")"; done
# run: curl -X POST 127.0.0.1:8001/remind
# run: page "$url/messages"; kill $!; wait $! || true
# prints: Your first message was: Hello
# prints: "tool-find_order"
# prints: Order 7 is on its way.
from typing import Annotated

import crane
from fastapi import Depends, FastAPI

app = FastAPI(lifespan=lambda _: crane.running())


def signed_in() -> str:
    """Stands for the application's own login."""
    return "ada"


@crane.step
def find_order(order: int) -> str:
    """Returns the state of an order."""
    return f"Order {order} is on its way."


@crane.step(idempotent=False)
def refund(order: int) -> str:
    """Pays an order back."""
    return f"Order {order} is refunded."


@crane.workflow(thread={"key": "${input.customer}", "confirm": [refund]}, budget={"model_calls": 10})
async def support(ctx: crane.Flow, customer: str, text: str) -> str:
    return await ctx.agent("reply", prompt=text, tools=[find_order, refund], continue_=ctx.thread)


@app.post("/pass")
async def issue(customer: Annotated[str, Depends(signed_in)]) -> crane.ChatPass:
    return await support.chat_pass(input={"customer": customer}, tools=[find_order], confirm=[refund])


@app.post("/remind")
async def remind(customer: Annotated[str, Depends(signed_in)]) -> None:
    await support.options(delay="3d").start_async(customer, "Ask whether the parcel has arrived.")

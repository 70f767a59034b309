# prints: Has visa been charged?
# prints: paid
import asyncio

import crane


@crane.step(idempotent=False, timeout="200ms")
async def charge(card: str) -> str:
    await asyncio.sleep(60)  # the bank does not answer
    return "paid"


@crane.workflow
async def order(ctx: crane.Flow, card: str) -> str:
    try:
        return await charge(card)
    except crane.OutcomeUnknown:
        return "paid" if await ctx.ask(f"Has {card} been charged?", bool) else "your payment has failed"
    except Exception:
        return "your payment has failed"


handle = order.start("visa")
with crane.sync.Client() as client:
    for _ in handle.stream():
        for wait in client.waits(kind="ask"):
            print(wait.text)
            client.answer(wait, wait.step, True)
print(handle.result())

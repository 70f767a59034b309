# prints: we are checking your payment
import asyncio

import crane


@crane.step(idempotent=False, timeout="200ms")
async def charge(card: str) -> str:
    await asyncio.sleep(60)  # the bank does not answer
    return f"charged {card}"


@crane.workflow
async def order(card: str) -> str:
    try:
        return await charge(card)
    except crane.OutcomeUnknown:
        return "we are checking your payment"
    except Exception:
        return "your payment has failed"


print(order.run("visa"))

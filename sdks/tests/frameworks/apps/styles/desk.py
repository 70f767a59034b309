"""The question and the tools that the programs share."""

import crane
from frameworks.ways import effects

instructions = "Help."


def question(ticket: str, turns: str = "get_order refund") -> str:
    """Has the model call these tools in turn."""
    return f"{ticket} TURNS<{turns}>"


def effect(text: str) -> str:
    effects.append(text)
    return text


@crane.step(pure=True)
def get_order(order: str) -> str:
    """Looks up an order."""
    return effect("read")


@crane.step(idempotent=False, approve=True)
def refund(order: str, cents: int) -> str:
    """Pays money back."""
    return effect("refund")


@crane.step(idempotent=False, approve=True)
async def publish(text: str) -> str:
    return effect(f"publish {text}")


@crane.step
async def note(text: str) -> str:
    return effect(text)

"""Two agents in one workflow, whose tool gets equal arguments and finds its customer in the framework's context."""

import asyncio
from collections.abc import Awaitable, Callable

import shop


def balance(ticket: str, name: str) -> str:
    shop.effect(f"balance of {name}", ticket)
    return f"ABOUT<{name}>"


async def serve_both(ticket: str, ask: Callable[[str, str], Awaitable[str]], lead: float = 0.2) -> dict[str, str]:
    """One customer is up to `lead` seconds ahead of the other, and each further worker reverses their order."""
    tasks = {}
    for name in ["ada", "bob"] if shop.settings.get("number", 0) % 2 else ["bob", "ada"]:
        tasks[name] = asyncio.ensure_future(ask(name, f"I am {name}, {ticket}. USE<balance>"))
        await asyncio.wait([tasks[name]], timeout=lead)
    return {name: await task for name, task in tasks.items()}

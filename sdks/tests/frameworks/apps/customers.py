"""Two agents in one workflow, whose tool gets equal arguments and finds its customer in the framework's context."""

from collections.abc import Awaitable, Callable

import shop


def balance(ticket: str, name: str) -> str:
    shop.effect(f"balance of {name}", ticket)
    return f"ABOUT<{name}>"


async def serve_both(ticket: str, ask: Callable[[str, str], Awaitable[str]]) -> dict[str, str]:
    """The customers take turns, and each further worker reverses their order."""
    names = ["ada", "bob"] if shop.settings.get("number", 0) % 2 else ["bob", "ada"]
    return {name: await ask(name, f"I am {name}, {ticket}. USE<balance>") for name in names}

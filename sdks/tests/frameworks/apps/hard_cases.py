"""Programs whose requests change between attempts, or are easily mistaken for each other."""

import asyncio
import random
import uuid
from collections.abc import Callable, Iterable
from contextvars import ContextVar
from datetime import datetime, timedelta

import customers
import shop
from openai_loop import ask, loop

import crane


async def time_in_question(ticket: str) -> str:
    return await loop("Help.", f"[{shop.now().astimezone().isoformat(timespec='seconds')}] {shop.question(ticket)}")


async def recorded_time(ticket: str) -> str:
    now = shop.now() if shop.settings.get("is_alone") else crane.current().now()
    return await loop(f"Today is {now:%A, %B %d, %H:%M:%S.%f}.", shop.question(ticket))


async def time_in_words(ticket: str) -> str:
    return await loop(f"Today is {shop.now():%A, %B %d}.", shop.question(ticket))


async def random_id(ticket: str) -> str:
    return await loop("Help.", f"Request {uuid.uuid4()}: {shop.question(ticket)}")


async def new_prompt(ticket: str) -> str:
    return await loop(f"This is version {shop.settings.get('number')} of the prompt.", shop.question(ticket))


async def _fan(subjects: Iterable[object], messages: Callable[[str], tuple[str, str]]) -> dict[str, str]:
    """Asks about all subjects at once, in any order."""

    async def one(subject: str) -> tuple[str, str]:
        await asyncio.sleep(random.random() * 0.04)
        return subject, await ask(*messages(f"ABOUT<{subject}>"))

    return dict(await asyncio.gather(*(one(str(subject)) for subject in subjects)))


async def fan_by_question(ticket: str) -> dict[str, str]:
    return await _fan(["fr", "de", "es", "it"], lambda about: ("Translate.", f"{ticket} {about}"))


async def fan_by_system(ticket: str) -> dict[str, str]:
    return await _fan(["fr", "de", "es", "it"], lambda about: (f"Translate {about}.", ticket))


def _judge(about: str) -> str:
    """The instructions of a judge. The setting `judges` lists those that are edited."""
    is_edited = any(f"<{name}>" in about for name in shop.settings.get("judges", ()))
    return f"Judge {about}{' strictly' * is_edited}."


async def panel(ticket: str) -> dict[str, str]:
    return await _fan(["fr", "de", "es", "it"], lambda about: (_judge(about), ticket))


async def panel_in_turn(ticket: str) -> dict[str, str]:
    return {name: await ask(_judge(f"ABOUT<{name}>"), ticket) for name in ("fr", "de", "es", "it")}


async def fan_by_date(ticket: str) -> dict[str, str]:
    return await _fan([f"2020-01-0{day}" for day in range(1, 5)], lambda about: (ticket, f"Sales of {about}"))


@crane.step
async def first_day() -> str:
    return shop.now().isoformat()


async def fan_by_near_date(ticket: str) -> dict[str, str]:
    """Four fixed days, of which the first is today in the first attempt, and the last in the second."""
    first = datetime.fromisoformat(await first_day()).date()
    return await _fan([first + timedelta(days) for days in range(4)], lambda about: (ticket, f"Shifts of {about}"))


async def same_four_times(ticket: str) -> list[str]:
    return await asyncio.gather(*(ask("Vote.", f"{ticket}: yes or no?") for _ in range(4)))


async def _customer(ticket: str, name: str) -> str:
    await asyncio.sleep(random.random() * 0.1)
    return await loop(shop.instructions(), f"I am {name}. {shop.question(ticket)}")


async def two_refunds(ticket: str) -> list[str]:
    """Two agents at once, each with a refund of its own, which the guard must not mistake for a repeat."""
    return await asyncio.gather(_customer(ticket, "ada"), _customer(ticket, "bob"))


async def two_refunds_in_steps(ticket: str) -> list[str]:
    step = crane.step(_customer, name="customer")
    return await asyncio.gather(step(ticket, "ada"), step(ticket, "bob"))


_name = ContextVar[str]("customer")


@crane.step
def balance(ticket: str) -> str:
    return customers.balance(ticket, _name.get())


async def hidden_customers(ticket: str) -> dict[str, str]:
    async def serve(name: str, text: str) -> str:
        _name.set(name)
        return await loop("Help.", text, {"balance": balance})

    return await customers.serve_both(ticket, serve, lead=300)

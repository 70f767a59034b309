"""What all agents share: three tools, a prompt with the current time, and the type of their report."""

import functools
import json
import os
import random
import time
import uuid
from collections.abc import Callable
from contextlib import closing
from datetime import datetime
from http.client import HTTPConnection
from typing import Any

from pydantic import BaseModel

import crane

settings: dict[str, Any] = {}
"""The settings of this worker. `plain` lists tools that are no steps, `approve` makes the refund ask, `edit`
changes the prompts, and `describe` the description of the refund."""


class Order(BaseModel):
    state: str
    read_id: str


class Outcome(BaseModel):
    receipt: str
    summary: str


class WarehouseDown(crane.Permanent):
    pass


def tell(path: str, **body: object) -> Any:
    """Posts to the provider, with a client that Crane does not instrument."""
    with closing(HTTPConnection(os.environ["PROVIDER"].removeprefix("http://"))) as connection:
        connection.request("POST", path, json.dumps(body))
        return json.load(connection.getresponse())


def reach(ticket: str, point: str, data: object = None) -> None:
    """Blocks if the test wants to crash something here."""
    tell("/point", ticket=ticket, name=point, data=data)


def now() -> datetime:
    return datetime.fromtimestamp(time.time())


def instructions() -> str:
    return f"You work at a support desk. Today is {now().date()}, and it is {now().isoformat()}.{edit()}"


def edit() -> str:
    return settings.get("edit", "")


def question(ticket: str) -> str:
    return f"This is {ticket}. My teapot is broken, and my cup is late. Please refund."


def effect(tool: str, subject: str) -> str:
    """Does the work of a tool, and returns the bank's receipt."""
    reach(subject, f"{_name(tool, subject)}: begun")
    receipt = tell("/bank", ticket=subject, tool=tool)
    # Calls side by side end in any order.
    time.sleep(random.random() * 0.02)
    reach(subject, f"{_name(tool, subject)}: done")
    return receipt


def _name(tool: str, subject: str) -> str:
    return f"{tool} {subject.partition('/')[2]}" if tool == "get_order" else tool


def watched(step: Any) -> Callable[..., Any]:
    """Adds the points before a step is called and after it has returned, and applies the settings."""

    @functools.wraps(step)
    def call(*args: Any, **kwargs: Any) -> Any:
        name, subject = step.__name__, args[0] if args else kwargs.get("order") or kwargs["item"]
        chosen = step.options(approve=True) if name == "refund" and settings.get("approve") else step
        reach(subject, f"{_name(name, subject)}: called")
        try:
            return (step.function if name in settings.get("plain", ()) else chosen)(*args, **kwargs)
        finally:
            reach(subject, f"{_name(name, subject)}: returned")

    return call


@watched
@crane.step
def get_order(order: str) -> Order:
    """Finds an order.

    Args:
        order: The number of the order.
    """
    effect("get_order", order)
    return Order(state="ORDER-FOUND", read_id=uuid.uuid4().hex)


@watched
@crane.step
def check_stock(item: str) -> str:
    """Tells whether an item is in stock.

    Args:
        item: The name of the item.
    """
    effect("check_stock", item)
    raise WarehouseDown(f"WAREHOUSE-DOWN, request {uuid.uuid4()}")


@watched
@crane.step(idempotent=False)
def refund(order: str, note: str = "") -> str:
    """Pays an order back.

    Args:
        order: The number of the order.
        note: A text for the customer.
    """
    return effect("refund", order)


TOOLS = [get_order, check_stock, refund]

"""What threads are good for beside chats."""

# prints: {'items': ['teapot', 'cup']}
# prints: ordered teapot, cup
# prints: 3 changes of intro.md: a, b, c
# prints: Are you still there, ada?
# prints: kept 20 of 26, from question 4
from typing import Any

import crane
from pydantic import BaseModel


class Cart(BaseModel, extra="allow"):  # keeps the fields that another code version adds
    items: list[str] = []


@crane.workflow(thread={"name": "cart", "key": "${input.customer}"})
def add(ctx: crane.sync.Flow, customer: str, item: str) -> int:
    cart = ctx.state(Cart())
    cart.items.append(item)
    ctx.set_state(cart)
    return len(cart.items)


@crane.workflow(thread={"name": "cart", "key": "${input.customer}"})
def check_out(ctx: crane.sync.Flow, customer: str) -> str:
    receipt = order(ctx.state(Cart()).items)  # a step
    ctx.set_state(Cart())
    return receipt


@crane.workflow(thread={"key": "${input.page}"})
def changed(ctx: crane.sync.Flow, page: str, change: str) -> str:
    more = ctx.inbox(quiet="2s", within="1m", limit=100)
    earlier = [message.input["change"] for message in ctx.interrupted]
    return rebuild(page, [*earlier, change, *(message["change"] for message in more)])


@crane.workflow(thread={"key": "${input.customer}"})
def contact(ctx: crane.sync.Flow, customer: str, reminder_of: str | None = None) -> None:
    if reminder_of is None:  # the customer has written
        ctx.set_state(ctx.run_id)
        contact.options(delay="3d").start(customer, reminder_of=ctx.run_id)
    elif reminder_of == ctx.state():  # and not again since then
        send(f"Are you still there, {customer}?")


def trimmed(history: list[dict[str, Any]], turns: int) -> list[dict[str, Any]]:
    starts = [at for at, item in enumerate(history) if item.get("role") == "user"]
    return history[starts[-turns] :] if len(starts) > turns else history


@crane.step
def order(items: list[str]) -> str:
    return f"ordered {', '.join(items)}"


@crane.step
def rebuild(page: str, changes: list[str]) -> str:
    return f"{len(changes)} changes of {page}: {', '.join(changes)}"


@crane.step
def send(text: str) -> None:
    print(text)


with crane.testing.server(replay=True) as server:
    add.thread("ada").set_state(Cart(items=["teapot"]))  # the state before the test
    assert add.run("ada", "cup") == 2
    with server.burst():  # the first turn finds the other messages in its inbox
        first, *_ = [changed.start("intro.md", change) for change in "abc"]
    contact.run("ada")
    server.skip(reminder := contact.thread("ada").get().delayed[0])  # the three days pass
    contact.handle(reminder.run_id).result()
    print(first.result(), add.thread("ada").get().state, check_out.run("ada"))

talk = [{"role": role, "content": f"question {n}"} for n in range(1, 14) for role in ("user", "assistant")]
print(f"kept {len(kept := trimmed(talk, 10))} of {len(talk)}, from {kept[0]['content']}")

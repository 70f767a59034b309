"""A worker whose calls get the inputs of passes, and return files."""

from dataclasses import dataclass
from typing import Any

import crane


@dataclass
class Bundle:
    sheets: list[crane.File]
    notes: str


@crane.step
def look_up(text: str, rating: str, about: dict[str, Any]) -> str:
    return "found"


@crane.workflow(thread={"key": "${input.chat}"})
async def rated(ctx: crane.Flow, chat: str, rating: str, text: str) -> str:
    messages = [{"text": text, "rating": rating}]
    if text == "gather":
        await ctx.approve("Go on?")
        messages += await ctx.inbox()
    if text == "ask":
        await ctx.ask("Which?")
    for one in messages:
        look_up(one["text"][:10], one["rating"], {"all": [{"rating": one["rating"]}, {"rating": "public"}]})
    return "done"


@crane.tool
def export(order: str) -> crane.File:
    """Exports the orders."""
    return crane.File.from_bytes(b"order,cents", "orders.csv")


@crane.tool
def photograph(order: str) -> crane.File:
    """Returns an image, which the conversation keeps."""
    return crane.File.from_bytes(b"a photo", "photo.png")


@crane.tool
def repeat(order: Any) -> Any:
    """Returns what it is given."""
    return order


@crane.workflow(thread={"key": "${input.chat}"})
async def clerk(ctx: crane.Flow, chat: str, customer: str, text: str) -> str:
    return await ctx.agent("reply", prompt=text, tools=[export, photograph, repeat], continue_=ctx.thread)


@crane.step
def bundle(sheet: crane.File) -> Bundle:
    return Bundle([sheet], "large enough to be stored apart " * 2000)


@crane.step
def by_id(text: str) -> dict[str, Any]:
    """Stands for a catalog too, in which the name of a file is its id backward."""
    return {"$file": {"id": text[:0:-1] if text.startswith("#") else text, "url": "HIDDEN-own-url"}}


@crane.step(idempotent=False)
def archive() -> crane.File:
    return crane.File.from_bytes(b"internal", "internal.txt")


@crane.workflow
def branch() -> crane.File:
    return export("all")


@crane.workflow(thread={"key": "${input.chat}"})
def counter(chat: str, customer: str, text: str) -> str:
    if text == "bundle":
        bundle(branch())
    elif text == "fail":
        archive()
        raise crane.Permanent("closed")
    else:
        by_id(text)
    return "done"


if __name__ == "__main__":
    crane.configure(grace=0)
    crane.serve()

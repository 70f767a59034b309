"""The workflows of test_workflows.py."""

import asyncio
from contextlib import suppress

import crane

worker = crane.Worker()


@crane.step
def search(what: str) -> str:
    if what == "castle":
        raise crane.Permanent("no castle is free")
    return what


@crane.step
def mail(to: str) -> str:
    raise crane.Permanent(f"{to} has no mailbox")


@worker.workflow
def trip(ending: str) -> str:
    with suppress(Exception):
        search("castle")
    search("hotel")
    if ending == "raises":
        raise ValueError("the dates are reversed")
    return mail("<b>Ada") if ending == "mails" else "booked"


@worker.workflow
async def tour(ctx: crane.Flow) -> str:
    return await ctx.call(trip, "mails")


@worker.workflow
async def reminded(ctx: crane.Flow) -> None:
    await ctx.call(search, "flight")
    await asyncio.gather(ctx.approve("Book it?"), ctx.sleep("1h"))


@worker.tool
def give_back(room: str) -> None:
    if room == "suite":
        raise crane.Permanent("the hotel takes no cancellations")


@crane.step(undo=give_back)
def book(room: str) -> None:
    pass


@crane.step(clean_up=give_back)
def view(room: str) -> None:
    pass


@worker.workflow
def stay() -> str:
    search("hotel")
    book("garage")
    book("suite")
    return mail("Grace")


@worker.workflow
def visit() -> None:
    for room in ("garage", "suite"):
        view(room)


worker.run()

"""Parts with two versions of their code. A replayed run gets the second while it is suspended at a `slow` wait."""

import os
from typing import Any

from . import kit
from .kit import current, got, happen, step
from .parts import Here, Part, charge, op, pick


def _is_deployed(run: str) -> bool:
    return os.path.exists(f"{run}.deployed")


def is_first(run: str) -> bool:
    """The other ways have only the second version."""
    return kit.way == "replayed" and not _is_deployed(run)


@step(name="send")
def send_mail(tag: str) -> str:
    return happen(f"{tag} by mail")


@step(name="send")
def send_text(tag: str) -> str:
    return happen(f"{tag} by text")


@op
async def twins(here: Here, part: Part) -> object:
    return [send(here.tag(part)) for send in pick(part, [(send_mail, send_text), (send_text, send_mail, send_text)])]


@op
async def inserted_twin(here: Here, part: Part) -> object:
    sent = [] if is_first(here.run) else [send_text(here.tag(part))]
    sent.append(send_mail(here.tag(part)))
    await got(current().approve(f"slow yes {part['id']}"))
    return sent


@step(name="moved")
def _before_move(tag: str) -> str:
    return happen(tag)


@step(pure=True)
def look(tag: str) -> None:
    pass


@op
async def harmless_edit(here: Here, part: Part) -> object:
    ctx, first, edit = current(), is_first(here.run), pick(part, ["text", "added", "removed", "sleep", "none"])
    if (edit, first) in (("added", False), ("removed", True)):
        look(here.tag(part))
    if edit == "sleep":
        await got(ctx.sleep(0.001 if first else 0.002))
    sent = _before_move(here.tag(part))
    await got(ctx.approve(f"slow yes {part['id']}" + "?" * (edit == "text" and first)))
    return [sent, charge(here.tag(part, "paid"))]


@step(name="payout", approve=True)
def _approved_payout(tag: str, speed: str) -> Any:
    return happen(tag)


@op
async def rollback(here: Here, part: Part) -> object:
    """The newer code asks first and is refused. Then a worker with the older code, which just pays, replays the run."""
    ctx, style = current(), pick(part, ["approve", "sleeps first", "ask", "call"])
    tag = f"{here.run} {part['id']} paid"
    if _is_deployed(here.run):
        if style == "sleeps first":
            await got(ctx.sleep(0.001))
        return charge(tag)
    try:
        if style == "call":
            return _approved_payout(tag, "slow") if here.blocks else await got(ctx.call(_approved_payout, tag, "slow"))
        if await got(ctx.ask("slow pay?", bool) if style == "ask" else ctx.approve("slow pay?")):
            return charge(tag)
    except kit.Rejected:
        return "rejected"

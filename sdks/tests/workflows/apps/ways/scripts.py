"""Carries out the scripts of edits.py, as the code version of this process has them."""

import asyncio
import time
from dataclasses import dataclass, field
from typing import Any

from . import kit
from .kit import current, got, happen, step
from .parts import Here, Part, op
from .versions import is_first


def _effect(tag: str, reference: str) -> str:
    return happen(tag)


def _nothing(tag: str, reference: str) -> None:
    pass


_STEPS = {
    **{name: step(name=name, idempotent=False)(_effect) for name in ("pay", "transfer", "settle")},
    **{name: step(name=name)(_effect) for name in ("mail", "post", "notify")},
    "peek": step(name="peek", pure=True)(_nothing),
}


@step(pure=True)
def estimate(text: str) -> str:
    return text


@step()
def clock(tag: str) -> float:
    """A time that differs from all before and after the step, also in whole milliseconds."""
    time.sleep(0.002)
    now = time.time()
    time.sleep(0.002)
    return now


@dataclass
class _Script:
    run: str
    id: str
    amount: str = ""
    times: dict[str, float] = field(default_factory=dict[str, float])

    async def perform(self, lines: list[Part]) -> None:
        version = kit.version or ("v1" if is_first(self.run) else "v2")
        for line in lines:
            if line.get("only", version) == version and await self._do(line) is False:
                return

    async def _do(self, line: Part) -> bool | None:
        ctx, text = current(), line.get("text", "").format(self.amount)
        tag = f"{self.run} {self.id} {text}"
        match line["do"]:
            case "add":
                self.amount += text
            case "call":
                number = {line["uuid"]: ctx.uuid().hex} if "uuid" in line else {}
                options = {"name": number.get("label"), "if_changed": line.get("if_changed")}
                await got(ctx.call(kit.options(_STEPS[line["step"]], **options), tag, number.get("argument", "")))
            case "propose":
                self.amount += (await self._propose(line, tag)).partition(" #")[0]
            case "inner":
                flow = _INNER[line["only_in"]]
                await kit.options(flow, child=line["is_child"])(self.run, self.id, self.amount, line["lines"])
            case "now":
                self.times[text] = ctx.now().timestamp()
            case "clock":
                self.times[text] = await got(ctx.call(clock, tag))
            case "order":
                self.amount += " ".join(sorted(line["names"], key=self.times.__getitem__))
            case "sleep":
                await got(ctx.sleep(line["ms"] / 1000))
            case "signal":
                await got(ctx.signal(text, str))
            case _ if line.get("beside"):
                return (await asyncio.gather(self._ask(line), self.perform(line["beside"])))[0]
            case _:
                return await self._ask(line)

    async def _propose(self, line: Part, tag: str) -> str:
        if line["by"] == "pure":
            return await got(current().call(estimate, line["text"]))
        if line["by"] == "llm":
            return await got(current().llm("proposal", prompt=tag, model="m"))
        return await kit.ask_model(tag, instructions=line["instructions"])

    async def _ask(self, line: Part) -> bool:
        ctx, text = current(), f"{self.id} {line['text']}"
        kit.write(self.run, shows=self.amount)
        try:
            return bool(await got(ctx.ask(text, bool) if line["do"] == "ask" else ctx.approve(text)))
        except kit.Rejected:
            return False


def _inner(name: str) -> Any:
    async def refund(run: str, id: str, amount: str, lines: list[Part]) -> None:
        kit.write(run, version=kit.version)
        await _Script(run, id, amount).perform(lines)

    refund.__name__ += name
    return kit.workflow(refund)


_INNER = {name: _inner(name) for name in ("", "v1", "v2") if kit.IS_PLAIN or name in ("", kit.version)}
"""The workflow of both versions, and those that only one has."""


@op
async def script(here: Here, part: Part) -> object:
    await _Script(here.run, part["id"]).perform(part["lines"])


@op
async def replaced(here: Here, part: Part) -> object:
    await script(here, part)

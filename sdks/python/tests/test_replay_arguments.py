"""A step runs with the arguments that were recorded, and calls with odd input say what to do."""

import asyncio
import math
from dataclasses import dataclass
from datetime import date, datetime, timezone
from typing import Any

import pytest
from kit import eventually
from pydantic import BaseModel, computed_field
from replays import Seen, Way, effect, effects

import crane


class Line(BaseModel):
    cents: int
    note: str = ""


@dataclass
class Order:
    lines: list[Line]
    log: list[Any]
    state: str = "new"


def approved(way: Way, program: Any) -> Seen:
    """Runs a program, and approves its call once it has had the effect "changed"."""
    handle, client = way.start(program), way.server.client()
    eventually(lambda: "changed" in effects)
    waits = eventually(lambda: [one for one in client.waits() if one.run_id == handle.run_id])
    client.approve(handle.run_id, waits[0].step)
    return way.end(handle)


@pytest.mark.parametrize("changer", ["caller", "step"])
def test_step_gets_what_was_approved_and_hands_its_changes_back(way: Way, changer: str):
    @crane.step(approve=True, idempotent=False)
    async def pay(order: Order) -> int:
        order.state, order.lines[0].note = "paid", "paid"
        order.log.append({"line": order.lines[0]})
        return sum(line.cents for line in order.lines)

    @crane.step
    async def add_fee(order: Order) -> None:
        order.lines[0].cents += 1
        order.lines.append(Line(cents=9000))
        order.log.append("fee")

    async def program(_: object):
        order = Order([line := Line(cents=100)], [])
        paying = asyncio.create_task(pay(order))
        await asyncio.sleep(0)
        await (add_fee if changer == "step" else add_fee.function)(order)
        await effect("changed")
        paid = await paying
        await effect("paid")
        return [paid, order.state, line.model_dump(), len(order.lines), order.log[0], order.log[1]["line"] is line]

    seen = approved(way, program)
    assert (seen.result, seen.warnings) == ([100, "paid", {"cents": 101, "note": "paid"}, 2, "fee", True], {})


class Hidden(BaseModel):
    _cents: int = 100

    @computed_field
    @property
    def cents(self) -> int:
        return self._cents


@pytest.mark.parametrize("kind", ["buffer", "computed"])
def test_step_does_not_run_if_its_arguments_cannot_be_restored(way: Way, kind: str):
    @crane.step(approve=True, idempotent=False)
    async def send(data: object) -> None:
        effects.append("sent")

    async def program(_: object):
        buffer, hidden = bytearray(b"A"), Hidden()
        sending = asyncio.create_task(send(buffer if kind == "buffer" else hidden))
        await asyncio.sleep(0)
        buffer[0] = hidden._cents = 66  # pyright: ignore[reportPrivateUsage]
        await effect("changed")
        await sending

    seen = approved(way, program)
    assert seen.effects == ["changed"] and isinstance(seen.result, crane.Permanent)
    assert "changed after the step was called" in seen.warnings["unrecorded_change"]


def test_each_call_of_a_loop_gets_its_own_values_also_in_a_retry(way: Way):
    @crane.step(retry={"max_attempts": 2, "initial": 0.01})
    async def send(mail: dict[str, str]) -> str:
        if crane.current().attempt == 1:
            raise KeyError("once")
        return mail["to"]

    async def program(_: object):
        mail: dict[str, str] = {}
        tasks: list[Any] = []
        for mail["to"] in "abc":
            tasks.append(asyncio.create_task(send(mail)))
            await asyncio.sleep(0)
        return await asyncio.gather(*tasks)

    way.check(program, ["a", "b", "c"])


def test_steps_behind_a_cap_see_the_changes_of_those_before_them(way: Way):
    @crane.step
    async def capped(state: dict[str, Any], text: str) -> int:
        state["texts"].append(text)
        state["count"] = state.get("count", 0) + 1
        return len(state["texts"])

    async def program(_: object):
        state: dict[str, Any] = {"texts": []}
        return [sorted(await asyncio.gather(*(capped(state, text) for text in "abc"))), state["count"]]

    assert way.server.client().put_cap("capped", on=capped, parallel=1).on == ["capped"]
    way.check(program, [[1, 2, 3], 3])


def test_parent_that_waits_for_its_child_frees_its_place():
    worker = crane.Worker()

    @worker.workflow
    def child() -> int:
        return 1

    @worker.workflow
    def parent() -> int:
        return child.options(child=True)()

    with crane.testing.server(worker) as server:
        server.client().put_cap("one", on=["parent", "child"], parallel=1)
        assert parent.start().result() == 1


@pytest.mark.parametrize("way", ["undisturbed"], indirect=True)
def test_odd_times_are_refused_with_advice(way: Way):
    def program(ctx: Any):
        with pytest.raises(TypeError, match="no time of day; use a datetime"):
            ctx.sleep(date(2020, 1, 1))
        with pytest.raises(TypeError, match="use `deadline - ctx.now"):
            ctx.signal("a", timeout=datetime.now(timezone.utc))
        for odd in (math.nan, math.inf):
            with pytest.raises(ValueError, match="use a finite number of seconds"):
                ctx.sleep(odd)
        return ctx.signal("a", int, timeout=math.inf)

    handle = way.start(program)
    handle.signal("a", 7)
    assert way.end(handle).result == 7

"""Runs a body as a turn of a thread. The version v2 has added the field `bonus` to the state."""

from datetime import date
from typing import TYPE_CHECKING, Any, Literal

from pydantic import BaseModel

from . import kit
from .parts import Here, Line, Part, perform

if TYPE_CHECKING or kit.version == "v1":
    Layout = Literal[1, 2]
else:
    Layout = Literal[2]


class Account(BaseModel):
    visits: list[Line] = []
    if kit.version == "v2":
        bonus: bool = False


class LooseAccount(Account, extra="allow"):
    pass


class Customer(BaseModel):
    accounts: list[Account] = [Account()]


_EMPTY = {"flat": Account(), "loose": LooseAccount(), "nested": Customer()}


@kit.worker.workflow(name="deployed_turn", lease=300, thread={"key": "${input.key}"})
async def turn(run: str, body: list[Part], fault: str, key: str, state: str, layout: Layout) -> list[Any]:
    kit.write(run, note="attempt", version=kit.version)
    whole = kit.current().state(_EMPTY[state])
    account = whole.accounts[0] if state == "nested" else whole
    visits = sum(visit.day.day for visit in account.visits)
    account.visits.append(Line(name=run, day=date(2027, 1, 1)))
    results = await perform(Here(run), body)
    if pays_bonus := kit.version == "v2" and not account.bonus:
        account.bonus = True
    kit.current().set_state(whole)
    return [*results, {"visits": visits, "pays_bonus": pays_bonus}]

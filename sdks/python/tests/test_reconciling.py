"""What is particular to calls in doubt in Python. sdks/tests/twins has the scenarios of both SDKs."""

import asyncio
import sys
from collections.abc import Callable
from typing import Any
from unittest.mock import Mock

import pytest
from kit import eventually
from payouts import LOST, QUICKLY, Office, Receipt

import crane

both = pytest.mark.parametrize("payer", ["step", "tool"])


def test_async_look_up_that_exits_gives_no_verdict(office: Office):
    bank = office.bank
    bank.answers, bank.finds = [LOST], sys.exit
    question = office.server.outcome(run := office.pay("async", undo=office.undo)).outcome
    assert question and question.problem and "KeyError" in question.error and question.arguments["claim"] == 7
    assert (bank.paid, bank.looks) == ([question.reference], [question.reference] * 5)
    office.server.settle(run, "assume", output=Receipt(5))
    assert (run.result(), len(bank.paid), bank.undone, office.settled(run)) == (5, 1, [], ["assumed"])


def test_repeat_has_the_arguments_that_its_look_up_gets(office: Office):
    paid, errors = list[int](), [crane.NoEffect(), KeyError()]

    def find(order: dict[str, int]) -> object:
        return order["cents"] + 1 in paid or crane.NoEffect()

    @crane.step(reconcile=find, retry=QUICKLY)
    def pay_with_fee(order: dict[str, int]) -> None:
        order["cents"] += 1
        if len(errors) < 2:
            paid.append(order["cents"])
        if errors:
            raise errors.pop(0)

    office.start(lambda: pay_with_fee({"cents": 100})).result()
    assert paid == [101]


def test_try_now_looks_again_after_a_restart_of_the_node(office: Office):
    office.bank.answers = [LOST]
    wait = office.server.outcome(run := office.pay("step"))
    office.server.kill()
    office.server.start()
    office.bank.finds = lambda: Receipt(8)
    office.client.try_now(run, office.server.outcome(run).step)
    assert wait.outcome and (run.result(), office.bank.paid) == (8, [wait.outcome.reference])


def test_call_in_doubt_does_not_hold_the_event_loop(office: Office):
    async def program() -> int:
        return office.payers["step"](7).id

    office.bank.answers = [LOST]
    office.server.outcome(run := office.start(program))
    assert office.pay("async").result() == 7
    office.server.settle(run, "assume", output=Receipt(5))
    assert (run.result(), len(office.bank.paid), len(office.bank.looks)) == (5, 2, 5)


def test_edit_of_the_option_neither_repeats_a_call_nor_ends_its_doubt(office: Office):
    plain = office.payers["keyed"]
    steps = [plain, plain.options(reconcile="ask")]

    async def program() -> list[int]:
        # They block the loop, so the function is suspended as soon as one is in doubt.
        return [step(7).id for step in steps]

    office.bank.answers = [lambda: Receipt(1), LOST, LOST]
    run = office.start(program)
    next(event for event in office.client.events(run) if event.type == "code_suspended")
    steps.reverse()
    office.server.settle(run, "repeat")
    office.server.settle(run, "assume", output=Receipt(5))
    assert (run.result(), len(office.bank.paid)) == ([1, 5], 3)


@pytest.mark.parametrize("place", ["step", "workflow", "child", "turn", "plan", "agent"])
def test_reconciles_wherever_the_call_is_made(office: Office, place: str):
    pay, tool, labels = office.payment("step"), office.payers["tool"], {"customer": "88"}
    office.bank.answers, office.bank.finds = [LOST], lambda: Receipt(int(crane.current().tenant or 0))
    programs: dict[str, Callable[[], Any]] = {
        "step": crane.step(pay, name="outer"),
        "workflow": lambda: office.blocking(inner),
        "child": lambda: office.blocking.options(child=True)(inner),
        "agent": lambda: crane.sync.current().agent("a", prompt="70000", tools=[tool.for_agent(approve=False)]),
    }
    inner = office.add(pay)
    if place == "plan":
        run = office.client.submit([tool.step("pay", claim=7)], labels=labels)
    elif place == "turn":
        run = office.chat.options(labels=labels).start(inner, "hi")
    else:
        run = office.start(programs[place], labels=labels)
    assert "88" in str(office.client.wait(run).result)
    assert office.bank.looks == office.bank.paid == office.bank.paid[:1]


def test_look_up_gets_and_returns_large_typed_values(office: Office):
    def find(receipt: Any, text: str, ctx: crane.Context) -> str:
        return f"{receipt.id}{ctx.attempt}{text}"

    @crane.step(reconcile=find)
    def archive(receipt: Receipt, text: str) -> str:
        raise KeyError

    text = "${input}" * 200_000
    assert office.start(lambda: archive(Receipt(4), text) == f"41{text}").result()


def test_reference_follows_the_arguments_when_a_run_begins_anew():
    """Its key gives a run the same id on a node that has lost or removed it."""
    worker, seen = crane.Worker(), list[tuple[str, str]]()

    @crane.step
    def note(claim: int) -> None:
        seen.append((crane.current().reference, crane.current().key))

    @worker.workflow
    def payout(claims: list[int]) -> None:
        for claim in claims:
            note(claim)

    for claims in ([1, 2, 3], [2, 1, 4]):
        with crane.testing.server(worker):
            payout.options(key="anew").run(claims)
    references, keys = zip(*seen, strict=True)
    assert [references.index(one) for one in references] == [0, 1, 2, 1, 0, 5]
    assert keys[:3] == keys[3:], "the control: keys change their owners"


@pytest.mark.parametrize("payer", ["once", "once_tool", "async", "keyed"])
def test_warns_of_an_abandoned_effect(office: Office, payer: str):
    async def program() -> None:
        payment = asyncio.ensure_future(crane.current().call(office.payers[payer], 7))
        await crane.current().signal("deadline")
        payment.cancel()
        await asyncio.wait([payment])
        office.bank.gate.set()

    office.bank.answers = [office.bank.slowly]
    run = office.start(program)
    eventually(lambda: office.bank.paid)
    run.signal("deadline")
    assert office.warnings(run) == ["abandoned_effect"] * (payer != "keyed")


@pytest.mark.parametrize("payer", ["async", "tool", "once"])
def test_a_loop_that_gives_up_twice_pays_once(office: Office, payer: str):
    async def program() -> int:
        ctx = crane.current()
        for _ in range(2):
            payment = asyncio.ensure_future(ctx.call(office.payers[payer], 7))
            await ctx.approve("Give up?")
            payment.cancel()
            await asyncio.wait([payment])
        return (await ctx.call(office.payers[payer], 7)).id

    office.bank.answers = [office.bank.slowly]
    run = office.start(program)
    eventually(lambda: office.bank.paid)
    for joins in (1, 2):
        office.server.approve(run)
        eventually(lambda n=joins: sum(one.count for one in run.get().warnings or ()) == n)
    office.bank.gate.set()
    assert (run.result(), len(office.bank.paid), office.warnings(run)) == (99, 1, ["joined_call"])


@pytest.mark.parametrize("ticks", [0, 1, 3])
def test_records_an_abandoned_effect_that_ends_with_the_last_step(office: Office, ticks: int):
    async def program() -> None:
        begun, gate = asyncio.Event(), asyncio.Event()

        async def transfer() -> None:
            begun.set()
            await gate.wait()

        async def last() -> None:
            gate.set()
            for _ in range(ticks):
                await asyncio.sleep(0)

        payment = asyncio.ensure_future(crane.step(transfer, idempotent=False)())
        await begun.wait()
        payment.cancel()
        await crane.step(last)()

    assert "abandoned_effect" in office.warnings(run := office.start(program))
    assert [step.status for step in run.get().execution_log if "transfer" in step.id] == ["completed"]


@pytest.mark.parametrize("outcome", ["assume", "fail"])
def test_abandoned_call_stays_in_doubt(office: Office, outcome: Any):
    async def program() -> None:
        payment = asyncio.ensure_future(office.payers["async"](7))
        await crane.current().signal("deadline")
        payment.cancel()

    office.bank.answers, was_paid = [LOST], outcome == "assume"
    office.server.outcome(run := office.start(program))
    run.signal("deadline")
    next(one for one in office.client.events(run) if one.type == "step_completed" and one.step == "awaiting:code")
    office.server.settle(run, outcome, output=Receipt(5) if was_paid else ...)
    assert office.warnings(run) == ["abandoned_effect"] * was_paid


@pytest.mark.parametrize("payer", ["async", "keyed", "once"])
def test_kit_loses_one_answer(office: Office, payer: str):
    office.bank.finds = lambda: Receipt(8)
    office.server.question(run := office.pay(payer, approve=True))
    office.server.lose_answer(office.payers[payer])
    office.server.approve(run)
    ended = office.client.wait(run)
    seen = (ended.result, len(office.bank.paid), bool(ended.unknown_outcomes))
    assert seen == {"keyed": (7, 2, False), "once": (None, 1, True)}.get(payer, (8, 1, False))
    assert office.pay(payer).result() == 7


@both
def test_kit_stubs_a_call_and_its_look_up(office: Office, payer: str):
    office.server.lose_answer(office.payers[payer])
    office.server.stub(office.payers[payer], pay := Mock())
    office.server.stub(office.find, Mock(return_value=Receipt(3)))
    assert (office.pay(payer).result(), pay.call_count, office.bank.paid, office.bank.looks) == (3, 1, [], [])

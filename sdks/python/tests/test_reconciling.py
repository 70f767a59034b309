"""Calls in doubt: what a look-up or a person makes of them, and what the rest of the run does meanwhile."""

import asyncio
import re
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any
from unittest.mock import Mock

import pytest
from exceptiongroup import ExceptionGroup
from kit import eventually
from payouts import LOST, QUICKLY, Declined, Office, Receipt, raising

import crane

both = pytest.mark.parametrize("payer", ["step", "tool"])
DOUBTS: dict[str, Callable[[], Any]] = {
    "error": LOST,
    "transient": raising(crane.Transient("busy")),
    "unknown": raising(crane.OutcomeUnknown("500")),
    "words of NoEffect": raising(crane.Transient("no effect: says the bank")),
    "NoEffect in a group": raising(ExceptionGroup("both", [crane.NoEffect()])),
    "error that the node refuses": raising(crane.Transient("busy", retry_after="5 sec, or so")),
    "unwritable output": object,
}
NO_VERDICTS: dict[str, Callable[[], Any]] = {
    "None": lambda: None,
    "unfit": lambda: {"error": "not found"},
    "raises NoEffect": raising(crane.NoEffect("refused connection")),
    "raises Permanent": raising(crane.Permanent("401")),
    "exits": sys.exit,
}


@both
@pytest.mark.parametrize("doubt", DOUBTS)
def test_look_up_completes_call_in_doubt(office: Office, payer: str, doubt: str):
    bank = office.bank
    bank.answers, bank.finds = [DOUBTS[doubt]], lambda: Receipt(8)
    assert (run := office.pay(payer, undo=office.undo)).result() == 8
    assert re.fullmatch("[0-9a-f]{32}", "".join(bank.paid)) and bank.looks == bank.paid
    assert (office.settled(run), bank.undone) == (["reconciled"], []) and not run.get().unknown_outcomes


@pytest.mark.parametrize("error", [crane.NoEffect(), ValueError()])
def test_error_of_inner_call_says_nothing_of_the_outer_one(office: Office, error: Exception):
    office.bank.answers, office.bank.finds = [crane.step(raising(error), retry=1)], lambda: Receipt(8)
    assert (office.pay("step").result(), len(office.bank.paid)) == (8, 1)


@both
def test_success_and_permanent_need_no_look_up(office: Office, payer: str):
    assert office.pay(payer).result() == 7
    office.bank.answers = [raising(Declined("no funds"))]
    with pytest.raises(Declined):
        office.pay(payer).result()
    assert (len(set(office.bank.paid)), office.bank.looks) == (2, [])


@pytest.mark.parametrize(
    ("payer", "finds"), [*(("step", one) for one in NO_VERDICTS), ("tool", "raises NoEffect"), ("async", "exits")]
)
def test_asks_after_five_looks_without_a_verdict(office: Office, payer: str, finds: str):
    bank = office.bank
    bank.answers, bank.finds = [LOST], NO_VERDICTS[finds]
    question = office.server.outcome(run := office.pay(payer, undo=office.undo)).outcome
    assert question and question.problem and "KeyError" in question.error and question.arguments["claim"] == 7
    assert (bank.paid, bank.looks) == ([question.reference], [question.reference] * 5)
    office.server.settle(run, "assume", output=Receipt(5))
    assert (run.result(), len(bank.paid), bank.undone, office.settled(run)) == (5, 1, [], ["assumed"])


@both
@pytest.mark.parametrize("by_look_up", [False, True])
def test_no_effect_repeats_with_same_reference_and_approval(office: Office, payer: str, by_look_up: bool):
    bank, failure = office.bank, LOST if by_look_up else raising(crane.NoEffect())
    bank.answers, bank.finds = [failure] * 2, crane.NoEffect
    office.server.approve(run := office.pay(payer, approve=crane.Approve()), by="eve")
    assert (run.result(), len(set(bank.paid)), bank.approvers, len(bank.looks)) == (7, 1, ["eve"] * 3, 2 * by_look_up)
    bank.answers = [failure] * 4
    with pytest.raises(crane.NoEffect):
        (run := office.pay(payer)).result()
    assert len(bank.answers) == 1 and not run.get().unknown_outcomes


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


@both
def test_returned_permanent_fails_the_call(office: Office, payer: str):
    office.bank.answers, office.bank.finds = [LOST], lambda: Declined("no funds")
    with pytest.raises(Declined, match="no funds"):
        office.start(lambda: [office.reserve(), office.payment(payer, undo=office.undo)()]).result()
    assert (len(office.bank.paid), office.bank.undone) == (1, ["claim 1"])


@both
def test_ordered_repeat_has_new_reference_and_asks_again(office: Office, payer: str):
    bank, server = office.bank, office.server
    bank.answers = [LOST] * 2
    server.approve(run := office.pay(payer, approve=crane.Approve()), by="eve")
    office.client.settle(first := server.outcome(run), first.step, "repeat")
    server.approve(run, by="max")
    second = server.outcome(run)
    with suppress(crane.ApiError):
        office.client.settle(first, first.step, "repeat")
    office.client.settle(second, second.step, "fail", comment="never arrived")
    assert office.client.wait(run).status == "failed"
    assert (len(set(bank.paid)), bank.approvers, bank.looks[-1]) == (2, ["eve", "max"], bank.paid[1])


def test_question_is_no_ordinary_wait(office: Office):
    client, labels = office.client, {"case": "unlisted"}
    office.bank.answers = [LOST]
    wait = office.server.outcome(run := office.start(office.payment("step", reconcile="ask"), labels=labels))
    assert (client.waits(labels=labels), client.waits(labels=labels, outcomes=True)) == ([], [wait])
    assert [one.run_id for one in client.list(waiting_for="outcome", labels=labels)] == [run.run_id]
    for decide in (
        lambda: client.skip_timer(run),
        lambda: client.approve(run, wait.step),
        lambda: client.answer(run, wait.step, "repeat"),
    ):
        with pytest.raises(crane.ApiError):
            decide()
    with suppress(crane.ApiError):
        client.wait(client.bulk("repeat", {"labels": labels}, expect=1))
    with pytest.raises(TypeError, match="needs output="):
        client.settle(wait, wait.step, "assume")
    assert (office.server.outcome(run), office.bank.looks) == (wait, [])
    client.bulk("repeat", {"labels": labels, "waiting_for": "outcome"}, expect=1)
    assert run.result() == 7


def test_try_now_looks_again_after_a_restart_of_the_node(office: Office):
    office.bank.answers = [LOST]
    wait = office.server.outcome(run := office.pay("step"))
    office.server.kill()
    office.server.start()
    office.bank.finds = lambda: Receipt(8)
    office.client.try_now(run, office.server.outcome(run).step)
    assert wait.outcome and (run.result(), office.bank.paid) == (8, [wait.outcome.reference])


@both
def test_running_body_is_not_repeated_and_settles_late(office: Office, payer: str):
    """The tool also takes the worker's only slot, which its look-ups do not need."""
    bank = office.bank
    bank.answers = [bank.slowly]
    wait = office.server.outcome(run := office.pay(payer, timeout=0.5))
    with pytest.raises(crane.ApiError, match="may still be running"):
        office.client.settle(wait, wait.step, "repeat")
    bank.gate.set()
    assert (run.result(), len(bank.paid), len(bank.looks), office.settled(run)) == (99, 1, 5, ["late"])


@both
def test_no_effect_does_not_repeat_a_running_body(office: Office, payer: str):
    bank = office.bank
    bank.answers, bank.finds = [bank.slowly], crane.NoEffect
    run = office.pay(payer, timeout=0.5)
    next(event for event in office.client.events(run) if event.type in ("look_up_ended", "call_settled"))
    bank.gate.set()
    assert (run.result(), len(bank.paid)) == (99, 1)


@both
def test_late_success_contradicts_a_failure(office: Office, payer: str):
    office.bank.answers = [office.bank.slowly]
    office.server.settle(run := office.pay(payer, timeout=0.5), "fail")
    assert not office.client.wait(run).unknown_outcomes
    office.bank.gate.set()
    eventually(lambda: run.get().unknown_outcomes)


@pytest.mark.parametrize("payer", ["step", "tool", "child"])
def test_failing_sibling_waits_for_the_call(office: Office, payer: str):
    child = office.add(office.payment("step", undo=office.undo))

    def program() -> None:
        ctx = crane.sync.current()
        office.reserve()
        if payer == "child":
            ctx.start(office.blocking.options(child=True), child)
        else:
            ctx.start(office.payers[payer].options(undo=office.undo), 7)
        ctx.signal("fail")
        raise ValueError

    office.bank.answers = [LOST]
    run = office.start(program)
    paying = eventually(lambda: office.client.list(parent=run))[0] if payer == "child" else run
    office.server.outcome(paying)
    run.signal("fail")
    next(event for event in office.client.events(run) if event.type == "step_failed")
    wait = office.server.outcome(paying)
    assert office.bank.undone == []
    office.client.settle(wait, wait.step, "fail")
    assert (office.client.wait(run).status, office.bank.undone) == ("failed", ["claim 1"])


@pytest.mark.parametrize("payer", ["step", "tool", "child"])
def test_cancelled_run_keeps_its_undos_back(office: Office, payer: str):
    child = office.add(office.payment("step"))
    pay = (lambda: office.blocking.options(child=True)(child)) if payer == "child" else office.payment(payer)
    office.bank.answers = [LOST]
    run = office.start(lambda: [office.reserve(), pay()])
    eventually(lambda: office.bank.looks)
    run.cancel()
    ended = office.client.wait(run)
    assert (ended.status, office.bank.undone) == ("cancelled", [])
    assert (office.client.list(parent=run) or [ended])[0].unknown_outcomes
    office.client.undo(run)
    eventually(lambda: office.bank.undone == ["claim 1"])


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


@pytest.mark.parametrize("payer", ["keyed", "once_tool"])
def test_reference_outlasts_a_retry_but_not_an_undo(office: Office, payer: str):
    bank = office.bank
    bank.answers = [lambda: Receipt(1), raising(Declined())]
    run = office.start(lambda: [office.payment(payer, undo=office.undo)(), office.payment(payer)()])
    office.client.retry(office.client.wait(run))
    assert run.result() == [7, 7]
    assert len(set(bank.paid)) == 3 and bank.paid[1] == bank.paid[3]


@pytest.mark.parametrize("payer", ["once", "once_tool"])
@pytest.mark.parametrize("error", [KeyError(), Declined(), crane.NoEffect()], ids=repr)
def test_guarded_retry_refuses_a_possible_effect(office: Office, payer: str, error: Exception):
    client, labels, is_possible = (
        office.client,
        {"case": f"{payer}-{type(error).__name__}"},
        isinstance(error, KeyError),
    )
    office.bank.answers = [raising(error)]
    assert client.wait(run := office.start(office.payment(payer), labels=labels)).status == "failed"
    if is_possible:
        with pytest.raises(crane.ApiError, match="409"):
            client.retry(run, refuse_unknown_outcomes=True)
        client.wait(client.bulk("retry", {"labels": labels}, expect=1, refuse_unknown_outcomes=True))
    client.retry(run, refuse_unknown_outcomes=not is_possible)
    assert (run.result(), len(office.bank.paid), office.warnings(run)) == (7, 2, ["repeated_effect"] * is_possible)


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


@pytest.mark.parametrize("payer", ["step", "tool", "async", "keyed", "once"])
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

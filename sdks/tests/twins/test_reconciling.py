"""Calls in doubt: what a look-up or a person makes of them, and what the rest of the run does meanwhile."""

import re
from contextlib import suppress
from typing import Any

import pytest
from kit import eventually

from twins.remote import Failure, api, app, ctx, function, native, raises
from twins.sdk import LOST, Sdk, each

pytestmark = pytest.mark.short_with(way=["undisturbed"])
both = pytest.mark.parametrize("payer", ["step", "tool"])

FOUND = {"id": 8}
NO_EFFECT = app.fail(api.NoEffect())
DECLINED = app.fail(app.Declined("no funds"))
GROUP = native(
    "__import__('exceptiongroup').ExceptionGroup('both', [crane.NoEffect()])",
    "new AggregateError([new crane.NoEffect(), new crane.Permanent('no')])",
)
DOUBTS = {
    "error": LOST,
    "transient": app.fail(api.Transient("busy")),
    "unknown": app.fail(api.OutcomeUnknown("500")),
    "words of NoEffect": app.fail(api.Transient("no effect: says the bank")),
    "NoEffect in a group": app.fail(GROUP),
    "unwritable output": native("object()", "{ id: NaN }"),
}
OWN_DOUBTS = {
    "error that the node refuses": app.fail(api.Transient("busy", retry_after="5 sec, or so")),
    "text": app.fail("text"),
}
NO_VERDICTS: dict[str, tuple[list[object], str]] = {
    "empty": ([None, native("''", "undefined"), False, 0, []], "found nothing"),
    "unfit": ([True, {"id": "five"}, app.Error("503"), api.NoEffect, native("()", "new Set()")], "found nothing"),
    "errors": (
        [
            app.fail(api.NoEffect("refused connection")),
            app.fail(api.Permanent("401")),
            app.fail(api.Transient("busy")),
            native("sys.exit()", "fail('text')"),
            app.fail(app.Error("down")),
        ],
        r"has failed: \w*Error: down",
    ),
}
"""What five looks give, and what the question then says of the last."""
INNER_ERRORS = {
    "NoEffect": app.in_step("inner", function(NO_EFFECT), retry=1),
    "Permanent": app.in_step("inner", function(DECLINED)),
    "other": app.in_step("inner", function(LOST), retry=1),
}
OWN_INNER_ERRORS = {
    "group": native(typescript="Promise.any([inStep('inner', () => fail(new Declined()))])"),
    "misuse": native(typescript="void current().sleep('1h')"),
}


@both
@each("doubt", DOUBTS, python=["error that the node refuses"], typescript=["text"])
def test_look_up_completes_call_in_doubt(sdk: Sdk, payer: str, doubt: str):
    bank = sdk.bank
    bank.answers, bank.finds = [(DOUBTS | OWN_DOUBTS)[doubt]], FOUND
    assert (run := sdk.pay(payer, undo=app.undo)).result() == 8
    assert re.fullmatch("[0-9a-f]{32}", "".join(bank.paid)) and bank.looks == bank.paid
    assert (sdk.settled(run), bank.undone) == (["reconciled"], []) and not run.get().unknown_outcomes


@each("error", INNER_ERRORS, typescript=OWN_INNER_ERRORS)
def test_error_of_inner_call_says_nothing_of_the_outer_one(sdk: Sdk, error: str):
    sdk.bank.answers, sdk.bank.finds = [(INNER_ERRORS | OWN_INNER_ERRORS)[error]], FOUND
    assert (sdk.pay("step").result(), len(sdk.bank.paid)) == (8, 1)


@both
def test_success_and_permanent_need_no_look_up(sdk: Sdk, payer: str):
    assert sdk.pay(payer).result() == 7
    sdk.bank.answers = [DECLINED]
    with raises("Declined"):
        sdk.pay(payer).result()
    assert (len(sdk.bank.paid), len(set(sdk.bank.paid)), sdk.bank.looks) == (2, 2, [])


@both
@pytest.mark.parametrize("finds", NO_VERDICTS)
def test_asks_after_five_looks_without_a_verdict(sdk: Sdk, payer: str, finds: str):
    bank = sdk.bank
    findings, problem = NO_VERDICTS[finds]
    bank.answers, bank.finds = [LOST], lambda: findings[len(bank.looks) - 1]
    question = sdk.server.outcome(run := sdk.pay(payer, undo=app.undo)).outcome
    assert re.search(problem, question.problem) and "Error: no receipt" in question.error
    assert (question.arguments, bank.paid, bank.looks) == (sdk.order(), [question.reference], [question.reference] * 5)
    assert sdk.client.waits(labels=sdk.labels) == []
    sdk.server.settle(run, "assume", output={"id": 5})
    assert (run.result(), len(bank.paid), bank.undone, sdk.settled(run)) == (5, 1, [], ["assumed"])


@both
@pytest.mark.parametrize("by_look_up", [False, True])
def test_no_effect_repeats_with_same_reference_and_approval_within_the_retry(sdk: Sdk, payer: str, by_look_up: bool):
    bank, failure = sdk.bank, LOST if by_look_up else NO_EFFECT
    bank.answers, bank.finds = [failure] * 2, api.NoEffect("closed")
    sdk.server.approve(run := sdk.pay(payer, approve=app.Approve()), by="eve")
    assert (run.result(), len(set(bank.paid)), bank.approvers, len(bank.looks)) == (7, 1, ["eve"] * 3, 2 * by_look_up)
    bank.answers = [failure] * 4
    with raises("NoEffect"):
        (run := sdk.pay(payer, undo=app.undo)).result()
    assert (len(bank.answers), bank.undone) == (1, []) and not run.get().unknown_outcomes


@both
def test_returned_permanent_fails_the_call(sdk: Sdk, payer: str):
    sdk.bank.answers, sdk.bank.finds = [LOST], app.Declined("no funds")
    with raises("Declined") as raised:
        sdk.start(sdk.reservation(), sdk.payment(payer, undo=app.undo)).result()
    assert (raised.value.message, len(sdk.bank.paid), sdk.bank.undone) == ("no funds", 1, [1])


@both
def test_ordered_repeat_has_new_reference_and_asks_again(sdk: Sdk, payer: str):
    bank, server, client = sdk.bank, sdk.server, sdk.client
    bank.answers = [LOST] * 2
    server.approve(run := sdk.pay(payer, approve=app.Approve()), by="eve")
    client.settle(first := server.outcome(run), first.step, "repeat")
    server.approve(run, by="max")
    second = server.outcome(run)
    # An answer settles one attempt. The node may take an equal one for a repeated request.
    with suppress(Failure):
        client.settle(first, first.step, "repeat")
    with raises(status=409):
        client.settle(first, first.step, "assume", output=FOUND)
    client.settle(second, second.step, "fail", comment="never arrived")
    assert client.wait(run).status == "failed"
    assert (len(bank.paid), bank.paid, bank.approvers) == (2, [*dict.fromkeys(bank.looks)], ["eve", "max"])


@both
def test_ordered_repeat_takes_what_one_more_look_finds(sdk: Sdk, payer: str):
    bank = sdk.bank
    bank.answers, bank.finds = [LOST], app.fail(app.Error("down"))
    wait = sdk.server.outcome(run := sdk.pay(payer))
    bank.finds = FOUND
    sdk.client.settle(wait, wait.step, "repeat")
    assert (run.result(), len(bank.paid), sdk.settled(run)) == (8, 1, ["reconciled"])


@both
def test_assumed_result_of_another_type_opens_the_question_again(sdk: Sdk, payer: str):
    bank, server = sdk.bank, sdk.server
    bank.answers = [LOST]
    first = server.outcome(run := sdk.start(sdk.reservation(), sdk.payment(payer)))
    assert "'id'" in str(first.outcome.result_schema)
    sdk.client.settle(first, first.step, "assume", output="receipt-1")
    assert '"receipt-1" does not fit' in server.outcome(run).outcome.refused_result
    server.settle(run, "assume", output={"id": 5})
    assert (run.result(), len(bank.paid), bank.undone, sdk.warnings(run)) == (5, 1, [], [])


@pytest.mark.parametrize(("action", "status"), [("repeat", "completed"), ("fail", "failed")])
@pytest.mark.only_in("python", action="repeat")
@pytest.mark.only_in("typescript", action="fail")
def test_question_is_no_ordinary_wait(sdk: Sdk, action: str, status: str):
    client, labels = sdk.client, sdk.labels
    sdk.bank.answers = [LOST]
    wait = sdk.server.outcome(run := sdk.pay("unsure"))
    assert (client.waits(labels=labels), client.waits(labels=labels, outcomes=True)) == ([], [wait])
    assert [one.run_id for one in client.list(waiting_for="outcome", labels=labels)] == [run.run_id]
    decisions: dict[str, list[str]] = {"skip_timer": [], "approve": [wait.step], "answer": [wait.step, "repeat"]}
    for verb, arguments in decisions.items():
        with raises("ApiError"):
            getattr(client, verb)(run, *arguments)
    with suppress(Failure):
        client.wait(client.bulk(action, {"labels": labels}, expect=1))
    with raises("TypeError", "needs output=|null if the call has no result"):
        client.settle(wait, wait.step, "assume")
    assert (sdk.server.outcome(run), sdk.bank.looks) == (wait, [])
    client.bulk(action, {"labels": labels, "waiting_for": "outcome"}, expect=1)
    assert client.wait(run).status == status


@both
@pytest.mark.parametrize("finds", ["nothing", "no effect"])
def test_running_body_is_not_repeated_and_settles_late(sdk: Sdk, payer: str, finds: str):
    """The tool also takes the worker's only slot, which its look-ups do not need."""
    bank = sdk.bank
    bank.answers, bank.finds = [bank.slowly], None if finds == "nothing" else api.NoEffect()
    run = sdk.pay(payer, timeout="1s")
    if finds == "nothing":
        sdk.server.outcome(run)
        assert len(bank.looks) == 5
    step = next(event.step for event in sdk.follow(run) if event.type in ("look_up_ended", "call_settled"))
    with raises("ApiError", "may still be running"):
        sdk.client.settle(run, step, "repeat")
    bank.gate.set()
    assert (run.result(), len(bank.paid), sdk.settled(run)) == (99, 1, ["late"])


@both
@pytest.mark.parametrize("by_look_up", [False, True])
@pytest.mark.only_in("python", by_look_up=False)
@pytest.mark.only_in("typescript", by_look_up=True)
def test_late_success_contradicts_a_failure(sdk: Sdk, payer: str, by_look_up: bool):
    sdk.bank.answers, sdk.bank.finds = [sdk.bank.slowly], app.Declined() if by_look_up else None
    run = sdk.pay(payer, timeout="1s")
    if not by_look_up:
        sdk.server.settle(run, "fail")
    ended = sdk.client.wait(run)
    assert (ended.status, ended.unknown_outcomes or []) == ("failed", [])
    sdk.bank.gate.set()
    eventually(lambda: run.get().unknown_outcomes)


@pytest.mark.parametrize("payer", ["step", "tool", "child"])
@pytest.mark.parametrize("was_paid", [False, True])
@pytest.mark.only_in("python", was_paid=False)
@pytest.mark.only_in("typescript", was_paid=True)
def test_failing_sibling_waits_for_the_call(sdk: Sdk, payer: str, was_paid: bool):
    call: list[Any] = [getattr(app.payers, payer).options(undo=app.undo), sdk.order()]
    if payer == "child":
        call = [app.flow.options(child=True), {"program": sdk.add(sdk.payment("step", undo=app.undo))}]
    sdk.bank.answers = [LOST]
    run = sdk.start(sdk.reservation(), app.while_calling(*call, function(ctx.approve("Go on?"))))
    paying = eventually(lambda: sdk.client.list(parent=run))[0] if payer == "child" else run
    sdk.server.outcome(paying)
    (approval,) = sdk.client.waits(labels=sdk.labels)
    sdk.client.reject(approval, approval.step)
    next(event for event in sdk.follow(run) if event.type == "step_failed" and event.step == "flow:code")
    wait = sdk.server.outcome(paying)
    assert sdk.bank.undone == []
    if was_paid:
        sdk.bank.finds = FOUND
        sdk.client.try_now(wait, wait.step)
    else:
        sdk.client.settle(wait, wait.step, "fail")
    assert (sdk.client.wait(run).status, sdk.bank.undone) == ("failed", [70_000] * was_paid + [1])


@pytest.mark.parametrize("payer", ["step", "tool", "child"])
@pytest.mark.only_in("python", payer="child")
def test_cancelled_run_keeps_its_undos_back(sdk: Sdk, payer: str):
    pay, undone = sdk.payment(payer, undo=app.undo), [70_000, 1]
    if payer == "child":
        pay, undone = app.flow.options(child=True)(program=sdk.add(sdk.payment("step"))), [1]
    sdk.bank.answers = [LOST]
    run = sdk.start(sdk.reservation(), pay)
    eventually(lambda: sdk.bank.looks)
    run.cancel()
    ended = sdk.client.wait(run)
    assert (ended.status, sdk.bank.undone) == ("cancelled", [])
    (paying,) = sdk.client.list(parent=run) or [ended]
    assert paying.unknown_outcomes == ["flow.wire.1" if payer == "tool" else "flow.pay.1"]
    sdk.client.undo(run, anyway=True)
    eventually(lambda: sdk.bank.undone == undone, lambda: sdk.bank.undone)


def test_look_up_after_a_cancel_spares_the_refund_of_an_unmade_payment(sdk: Sdk):
    sdk.bank.answers = [LOST]
    run = sdk.start(sdk.reservation(), sdk.payment("step", undo=app.undo))
    eventually(lambda: sdk.bank.looks)
    run.cancel()
    sdk.client.wait(run)
    (wait,) = sdk.client.waits(labels=sdk.labels, kind="outcome", all_doubts=True)
    assert (wait.step, sdk.client.waits(labels=sdk.labels, kind="outcome")) == ("flow.pay.1", [])
    sdk.bank.finds = api.NoEffect("dropped")
    eventually(lambda: sdk.bank.undone)
    assert (sdk.client.wait(run).status, sdk.bank.undone) == ("cancelled", [1])


@each("payer", ["keyed", "once_tool"], typescript=["step"])
def test_reference_differs_between_calls_and_outlasts_a_retry_but_not_an_undo(sdk: Sdk, payer: str):
    bank = sdk.bank
    bank.answers = [FOUND, FOUND, DECLINED]
    run = sdk.start([*[sdk.payment(payer, undo=app.undo)] * 2, sdk.payment(payer)])
    sdk.client.retry(sdk.client.wait(run))
    assert run.result() == [7, 7, 7]
    assert len(set(bank.paid)) == 5 and bank.paid[2] == bank.paid[5]


@pytest.mark.parametrize("payer", ["once", "once_tool"])
@pytest.mark.parametrize("error", ["lost", "declined", "no effect"])
@pytest.mark.only_in("python", error="declined")
@pytest.mark.only_in("python", error="no effect")
def test_guarded_retry_refuses_a_possible_effect(sdk: Sdk, payer: str, error: str):
    client, is_possible = sdk.client, error == "lost"
    sdk.bank.answers = [{"lost": LOST, "declined": DECLINED, "no effect": NO_EFFECT}[error]]
    assert client.wait(run := sdk.pay(payer)).status == "failed"
    if is_possible:
        with raises(status=409):
            client.retry(run, refuse_unknown_outcomes=True)
        client.wait(client.bulk("retry", {"labels": sdk.labels}, expect=1, refuse_unknown_outcomes=True))
        assert (client.wait(run).status, len(sdk.bank.paid)) == ("failed", 1)
    client.retry(run, refuse_unknown_outcomes=not is_possible)
    assert (run.result(), sdk.warnings(run)) == (7, ["repeated_effect"] * is_possible)
    assert sdk.bank.paid == sdk.bank.paid[:1] * 2


@pytest.mark.parametrize("payer", ["keyed", "keyed_tool"])
def test_loop_around_a_call_that_reads_its_reference_warns(sdk: Sdk, payer: str):
    sdk.bank.answers = [LOST]
    pay = getattr(app.payers, payer).options(retry=1)(**sdk.order())
    run = sdk.start(app.message_of(function(pay)), pay, None)
    assert (sdk.warnings(run), len(set(sdk.bank.paid))) == (["repeated_effect"], 2)


@both
def test_kit_loses_answers(sdk: Sdk, payer: str):
    sdk.bank.finds = FOUND
    sdk.server.lose_answer(getattr(app.payers, payer), times=2)
    assert [sdk.pay(payer).result() for _ in range(3)] == [8, 8, 7]
    assert len(sdk.bank.paid) == len(set(sdk.bank.paid)) == 3

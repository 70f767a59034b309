"""`unless` and `within` in retry policies, and `retry` on the call of a workflow. The bank is the ledger."""

from datetime import datetime, timedelta
from typing import Any

import pytest
from pydantic import TypeAdapter

import crane
from twins.remote import api, app, function, native, raises
from twins.sdk import LOST, QUICKLY, Sdk

pytestmark = pytest.mark.short_with(way=["replayed"])

UNLESS: dict[str, Any] = {**QUICKLY, "unless": [native("ValueError", "SyntaxError")]}
UNREADABLE = native("json.loads('<html>')", "JSON.parse('<html>')")
"""An answer of the bank that the step fails to parse, with an error that `UNLESS` names."""


def payment(sdk: Sdk, payer: str, retry: object) -> Any:
    return getattr(app.payers, payer).options(retry=retry)(**sdk.order()).id


def pause_after(failure: crane.Event) -> timedelta:
    return TypeAdapter(datetime).validate_python(failure.data["retry_at"]) - failure.at


def test_named_errors_get_no_further_attempt(sdk: Sdk):
    sdk.bank.answers = [LOST, UNREADABLE]
    run = sdk.start(payment(sdk, "keyed", UNLESS))
    with raises(match="Expecting value|Unexpected token"):
        run.result()
    assert len(sdk.bank.paid) == 2

    sdk.client.retry(run)
    assert sdk.flow.handle(run.run_id).result() == 7 and len(set(sdk.bank.paid)) == 1


def test_transient_asks_for_an_attempt_unless_it_is_named_itself(sdk: Sdk):
    every = native("Exception", "globalThis.Error")
    sdk.bank.answers = [app.fail(api.Transient("busy")), LOST]
    with raises(match="no receipt"):
        sdk.start(payment(sdk, "keyed", {**QUICKLY, "unless": [every]})).result()
    sdk.bank.answers = [app.fail(api.Transient("busy"))]
    with raises(match="busy"):
        sdk.start(payment(sdk, "keyed", {**QUICKLY, "unless": [api.Transient]})).result()
    assert len(sdk.bank.paid) == 3


@pytest.mark.parametrize("language", ["python"])
def test_a_transient_that_was_never_initialized_asks_for_an_attempt(sdk: Sdk):
    sdk.bank.answers = [app.fail(native("type('Busy', (KeyError, __import__('crane').Transient), {})('busy')"))]
    sdk.start(payment(sdk, "keyed", QUICKLY)).result()
    assert len(sdk.bank.paid) == 2


@pytest.mark.parametrize("language", ["typescript"])
def test_the_class_of_a_group_can_be_named_and_a_predicate_cannot(sdk: Sdk):
    sdk.bank.answers = [app.fail(native(typescript="new AggregateError([new TypeError('no')], 'all failed')"))]
    with raises(match="all failed"):
        sdk.start(payment(sdk, "keyed", {**QUICKLY, "unless": [native(typescript="AggregateError")]})).result()
    assert len(sdk.bank.paid) == 1
    with raises(match="use a list of classes"):
        sdk.start(payment(sdk, "keyed", {"unless": [native(typescript="(function isBad() {})")]})).result()


def test_a_named_error_after_a_charge_is_looked_up_and_not_paid_again(sdk: Sdk):
    def pay_until_done(answer: object) -> list[str]:
        sdk.bank.answers, sdk.bank.finds, sdk.bank.payments = [answer], {"id": 8}, []
        run = sdk.start(payment(sdk, "step", UNLESS))
        if sdk.client.wait(run).status == "failed":
            sdk.client.wait(sdk.client.retry(run))
        return sdk.bank.paid

    assert len(pay_until_done(UNREADABLE)) == 1 and len(sdk.bank.looks) == 1
    # The control: had `unless` been built as `Permanent`, the doubt would count as not done.
    assert len(pay_until_done(app.fail(api.Permanent("unreadable")))) == 2


def test_a_named_error_leaves_the_doubt_of_a_call_without_a_look_up(sdk: Sdk):
    sdk.bank.answers = [UNREADABLE]
    run = sdk.start(payment(sdk, "once", UNLESS))
    assert sdk.client.wait(run).status == "failed"
    with raises(status=409):
        sdk.client.retry(run, refuse_unknown_outcomes=True)
    assert len(sdk.bank.paid) == 1


def test_no_attempt_follows_a_named_error_that_had_no_effect(sdk: Sdk):
    sdk.bank.finds = api.NoEffect("void")
    for answer, status, payments in ((UNREADABLE, "failed", 1), (LOST, "completed", 2)):
        sdk.bank.answers, sdk.bank.payments = [answer], []
        assert sdk.client.wait(sdk.start(payment(sdk, "step", UNLESS))).status == status
        assert len(sdk.bank.paid) == payments


def test_unless_is_refused_where_the_node_makes_the_call(sdk: Sdk):
    calls = [
        payment(sdk, "keyed_tool", UNLESS),
        app.flow.options(retry=UNLESS)(program=0),
        sdk.reservation(app.served.strict),
    ]
    for call in calls:
        assert "`unless`" in sdk.start(app.message_of(function(call))).result()
    with raises("TypeError", "list of classes"):
        sdk.new_step(retry={"unless": ["ValueError"]})
    with raises(match="both within and max_attempts; remove one"):
        sdk.new_step(retry={"within": "1h", "max_attempts": 2})
    assert not sdk.bank.paid


@pytest.mark.parametrize("payer", ["keyed", "keyed_tool"])
def test_within_is_a_time_for_all_attempts_together(sdk: Sdk, payer: str):
    # The pauses are 1 ms, 10 ms and 100 ms, and then one that would end after the time.
    sdk.bank.answers = [LOST] * 3 + [app.fail(api.Transient("closed", retry_after="2h"))]
    run = sdk.start(payment(sdk, payer, {"within": "1h", "initial": "1ms", "factor": 10}))
    with raises(match="closed"):
        run.result()
    assert len(sdk.bank.paid) == 4


def test_within_goes_on_slowly_beyond_a_hundred_attempts(sdk: Sdk):
    sdk.bank.answers = [LOST] * 102
    run = sdk.start(payment(sdk, "keyed", {"within": "3d", "initial": "1ms", "max": "1ms"}))
    slow: list[int | None] = []
    for event in sdk.follow(run):
        if event.type == "step_attempt_failed" and pause_after(event) >= timedelta(minutes=1):
            slow.append(event.attempt)
            sdk.client.try_now(run, event.step)
    assert slow == [100, 101, 102]
    assert (run.result(), len(sdk.bank.paid)) == (7, 103)


@pytest.mark.parametrize("child", [False, True])
def test_retry_on_the_call_of_a_workflow_warns_of_a_failure_that_it_leaves(sdk: Sdk, child: bool):
    def call(error: object, **options: object) -> list[str]:
        inner = app.flow.options(child=child, **options)(program=sdk.add(app.fail(error)))
        return sdk.warnings(sdk.start(app.message_of(function(inner))))

    assert call(app.Error("no stock"), retry=QUICKLY) == ["not_retried"]
    assert call(app.Error("no stock")) == []
    assert call(api.Transient("busy"), retry=QUICKLY) == []

"""Steps keep their options as undos and as tools of agents."""

import json
from typing import Any

import pytest

from twins.remote import app, ctx, native, raises
from twins.sdk import EVE, LOST, Sdk

pytestmark = pytest.mark.short_with(way=["replayed"])
roles = pytest.mark.parametrize("role", ["undo", "tool"])


def use(sdk: Sdk, role: str, step: object, **entry: object) -> Any:
    if role == "undo":
        return sdk.start(sdk.reservation(undo=step), app.fail(app.Declined("no")))
    tool = app.for_agent(step, **entry) if entry else step
    return sdk.start(ctx.agent("a", prompt=json.dumps(sdk.order(1)), tools=[tool]))


def arguments(sdk: Sdk) -> list[tuple[int, str]]:
    return [(payment.cents, payment.output) for payment in sdk.bank.payments]


def test_undo_gets_arguments_and_output(sdk: Sdk):
    assert sdk.client.wait(use(sdk, "undo", app.served.plain)).undo.completed == 1
    assert arguments(sdk) == [(1, "seat 1")]


def test_agent_calls_with_fixed_arguments_and_other_steps_stay_private(sdk: Sdk):
    assert json.loads(use(sdk, "tool", app.served.plain, input={"output": "mine"}).result()) == {"id": 7}
    assert arguments(sdk) == [(1, "mine")]
    with raises("ApiError", "reserve"):
        sdk.client.submit(plan={"steps": [{"id": "a", "tool": "reserve", "input": sdk.order()}]})


@roles
def test_keeps_approval_and_look_up(sdk: Sdk, role: str):
    sdk.bank.finds = {"id": 8}
    sdk.server.lose_answer(app.served.approved)
    run = use(sdk, role, app.served.approved, approve=native("None", "'never'"))
    assert sdk.server.question(run).text.startswith("Is ${this} right?")
    with raises(match="finance", status=403):
        sdk.server.approve(run, by="bob", groups=["sales"])
    assert sdk.bank.paid == []
    sdk.server.approve(run, **EVE)
    ended = sdk.client.wait(run)
    assert sdk.bank.approvers == ["eve"] and not ended.unknown_outcomes and not (ended.undo and ended.undo.failed)
    assert any('{"id":8}' in event.model_dump_json() for event in sdk.follow(run))


@pytest.mark.parametrize("verb", ["approve", "reject"])
def test_asks_for_every_call_in_place_of_a_function_when_told_so(sdk: Sdk, verb: str):
    run = use(sdk, "tool", app.served.computed, approve=native("True", "'always'"))
    with raises(match="finance", status=403):
        sdk.server.approve(run, by="bob", groups=["sales"])
    getattr(sdk.server, verb)(run, **EVE)
    assert ('"id":7' in run.result(), len(sdk.bank.paid)) == ((True, 1) if verb == "approve" else (False, 0))


@roles
def test_runs_at_most_once(sdk: Sdk, role: str):
    sdk.server.lose_answer(app.served.once)
    sdk.client.wait(use(sdk, role, app.served.once, approve="never"))
    assert len(sdk.bank.paid) == 1


@roles
def test_keeps_retry(sdk: Sdk, role: str):
    sdk.bank.answers = [LOST] * 9
    sdk.client.wait(use(sdk, role, app.served.retried))
    assert len(sdk.bank.paid) == 4


@roles
def test_keeps_timeout(sdk: Sdk, role: str):
    events = [
        one for one in sdk.follow(use(sdk, role, app.served.timed)) if str(one.step).endswith((":undo", ".1.1.1"))
    ]
    assert [event.attempt for event in events if event.type == "step_started"] == [1, 2]
    assert "70ms" in events[-1].model_dump_json().replace(" ", "")

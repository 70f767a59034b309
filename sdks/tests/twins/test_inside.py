"""A payment inside another workflow or run is not hidden by a timeout, and is not repeated by calling that again."""

from typing import Any

import pytest
from kit import eventually

from twins.remote import app, ctx, function, raises
from twins.sdk import Sdk

pytestmark = pytest.mark.short_with(way=["replayed"])

LIMIT = "3s"


def call(how: str, program: int, **options: Any) -> Any:
    """Code that waits for the result of a program in an inner workflow, a child run or a started run."""
    if how == "started":
        return (app.flow.options(**options) if options else app.flow).start(program=program).result()
    return app.flow.options(child=how == "child", **options)(program=program)


def test_timeout_after_payment_is_unknown_outcome(sdk: Sdk):
    def paying(payer: str) -> int:
        return sdk.add(sdk.payment(payer), ctx.signal("never"))

    runs = [
        sdk.start(sdk.payment("step"), ctx.signal("never"), timeout=LIMIT),
        sdk.start(call("started", paying("step"), timeout=LIMIT)),
        sdk.start(call("inner", sdk.add(call("started", paying("step"))), timeout=LIMIT)),
    ]
    control = sdk.start(call("started", paying("once"), timeout=LIMIT))
    for run in runs:
        with raises("OutcomeUnknown", "may have had its effect") as raised:
            run.result()
        assert raised.value.kind == "outcome_unknown"
    with raises(match="timeout") as raised:
        control.result()
    assert "OutcomeUnknown" not in raised.value.classes and len(sdk.bank.paid) == 4


@pytest.mark.parametrize("how", ["inner", "child", "started"])
def test_equal_call_after_error_is_held_or_warned_of(sdk: Sdk, how: str):
    def twice(payer: str) -> Any:
        failing = call(how, sdk.add(sdk.payment(payer), app.fail(app.Declined("no stock"))))
        return sdk.start(*[app.message_of(function(failing))] * 2)

    held = twice("step")
    (wait,) = eventually(lambda: sdk.client.waits(labels=sdk.labels, kind="diverged"))
    assert (wait.run_id, len(sdk.bank.paid)) == (held.run_id, 1)
    assert (sdk.warnings(twice("once")), len(sdk.bank.paid)) == (["repeated_effect"], 3)

"""The cause of an error travels as data, so the text of a user's error decides nothing."""

from typing import Any

import pytest

from twins.remote import api, app, function, native
from twins.sdk import Sdk

pytestmark = pytest.mark.short_with(way=["undisturbed"])

PHRASES = [
    "outcome unknown: x",
    "outcome unknown: the tool has returned an invalid output: x",
    "no effect: x",
    "nobody answered within 1s",
]


def first_error(sdk: Sdk, run: Any, step: str) -> tuple[str, str]:
    """The kind and the message with which a step of a run that has ended has failed, or has come into doubt."""
    ends = (one for one in sdk.follow(run) if one.step == step and one.type in ("step_failed", "call_in_doubt"))
    error = next(ends).model_dump()["data"]["error"]
    return error["kind"], error["message"]


def test_words_of_an_error_are_no_cause(sdk: Sdk):
    bank = sdk.bank
    bank.finds = {"id": 8}
    places = {
        "flow.once_tool.1": (sdk.payment("once_tool"), ["Permanent", "Transient"]),
        "flow.pay.1": (sdk.payment("step"), ["Permanent", "Transient"]),
        "flow:code": (app.bank("pay", sdk.order()), ["Permanent"]),
    }
    for step, (program, classes) in places.items():
        for name, text in ((name, text) for name in classes for text in PHRASES):
            bank.answers, bank.payments, bank.looks = [app.fail(getattr(api, name)(text))], [], []
            sdk.client.wait(run := sdk.start(program))
            # An older node would take these words for a verdict, so the SDKs put the class in front.
            is_escaped = name == "Transient" or (sdk.language == "python" and step != "flow:code")
            message = f"{name}: {text}" if is_escaped and text.startswith("no effect") else text
            assert first_error(sdk, run, step) == (name.lower(), message), (step, name)
            is_in_doubt = step == "flow.pay.1" and name == "Transient"
            assert (len(bank.payments), len(bank.looks)) == (1, is_in_doubt), (step, name, text)

    # Crane's own words still pass an unknown outcome on, also in an error that has no link to the recorded one.
    bank.answers = [app.fail(api.OutcomeUnknown("x")), native("object()", "{ id: NaN }")]
    sdk.client.wait(run := sdk.start(sdk.payment("once")))
    passed_on = {
        "python": ("outcome_unknown", "outcome unknown: x"),
        "typescript": ("permanent", "flow.once.1 failed: outcome unknown: x"),
    }
    assert first_error(sdk, run, "flow:code") == passed_on[sdk.language]
    sdk.client.wait(run := sdk.start(app.fail(api.Permanent(app.message_of(function(sdk.payment("once_tool")))))))
    kind, message = first_error(sdk, run, "flow:code")
    assert kind == "outcome_unknown" and message.startswith("outcome unknown: the tool has returned an invalid output")

"""Scores, and lists by score, plan and content."""

from typing import Any

import pytest

from twins.remote import native, raises
from twins.sdk import Sdk

pytestmark = pytest.mark.short_with(way=["undisturbed"])


def ask(sdk: Sdk, question: str) -> Any:
    plan = {"name": "reply", "steps": [{"id": "a", "tool": "echo"}]}
    return sdk.client.submit(plan=plan, input={"question": question}, wait="60s")


def test_scores_a_run_and_finds_it(sdk: Sdk):
    client, good, bad = sdk.client, ask(sdk, "About prices"), ask(sdk, "About refunds")
    assert client.score(good, "helpful", True).value == 1
    score = client.score(bad, "helpful", 0.25, comment="too short")
    assert (score.value, score.comment) == (0.25, "too short")
    assert client.get(bad).scores == {"helpful": score}
    assert [run.run_id for run in client.list(score="helpful<0.5")] == [bad.run_id]
    assert [run.run_id for run in client.list(plan="reply", content="about PRICES")] == [good.run_id]


def test_refuses_what_is_no_score(sdk: Sdk):
    run = ask(sdk, "About delays")
    with raises("ApiError", "invalid name"):
        sdk.client.score(run, "a/b", 1)
    with raises("ApiError", "must be a number"):
        sdk.client.score(run, "a", 1e300)
    with raises(match="must be a number" if sdk.language == "python" else "is NaN"):
        sdk.client.score(run, "a", native("float('nan')", "NaN"))
    assert sdk.client.score(run, "a", -2).value == -2

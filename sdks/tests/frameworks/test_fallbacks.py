"""A replay takes the way that the program took after an error of a model, unless that error has failed the run."""

import pytest

from frameworks.lab import Lab, Ticket
from workflows.sites import until


def start_with_errors(lab: Lab, flow: str, errors: list[tuple[int, dict[str, str], str]], stop_at: str = "") -> Ticket:
    """Starts a run whose first requests get these errors."""
    lab.hire(flow)
    ticket = lab.start(flow, "start")
    ticket.await_stop()
    ticket.account.errors = errors
    ticket.account.move_stop(stop_at)
    return ticket


def models_asked(ticket: Ticket) -> list[str]:
    return [request.body["model"] for request in ticket.account.requests]


def replay_after_refund(lab: Lab, flow: str, errors: list[tuple[int, dict[str, str], str]]) -> Ticket:
    """Kills the worker after the refund, when the first model is back, and lets another one finish the run."""
    ticket = start_with_errors(lab, flow, errors, "refund: returned")
    ticket.await_stop()
    lab.kill_workers()
    ticket.account.may_continue.set()
    lab.hire(flow)
    ticket.expect_one_refund()
    assert max(ticket.paid().values()) == 1 and not ticket.warnings(), ticket.describe()
    return ticket


@pytest.mark.parametrize(
    ("flow", "asked"),
    [
        # Each turn of the agent begins with the first model again.
        ("fallbacks.pydantic_ai", ["first", "second", "first", "first"]),
        ("fallbacks.langchain", ["first", "second"]),
    ],
)
def test_replay_follows_fallback_of_framework(lab: Lab, flow: str, asked: list[str]):
    assert models_asked(replay_after_refund(lab, flow, [(529, {}, "overloaded")])) == asked


def test_replay_does_not_sleep_through_retries_of_client(lab: Lab):
    ticket = replay_after_refund(lab, "fallbacks.by_hand", [(429, {"retry-after-ms": "20"}, "slow down")] * 3)
    assert models_asked(ticket) == ["first"] * 3 + ["second"]
    assert ticket.account.points["waits"] != ticket.account.points["waits 2"] == "1"


def test_retry_sends_request_anew_although_clean_up_has_followed_its_error(lab: Lab):
    ticket = start_with_errors(lab, "fallbacks.with_clean_up", [(401, {}, "invalid key")])
    assert "401" in ticket.end("failed")["error"]
    # A refused key pauses the model.
    lab.site.api("POST", "/models/openai/reset")
    ticket.post("retry")
    until(lambda: ticket.summary()["status"] != "failed", ticket.describe)
    assert ticket.result().startswith("POLICY-SAYS")
    assert (models_asked(ticket), ticket.account.effects) == (["first", "first"], ["save_log"])

"""The worker is killed at each point of each agent, whose prompt has the current time."""

from collections import Counter

import pytest

from frameworks.lab import AGENTS, Baseline, Lab, Ticket, sample, tally
from workflows.sites import is_held, until

VARIANTS = [
    "openai_agents.unstreamed",
    "openai_agents.chained",
    "pydantic_agent.unstreamed",
    "gemini_loop.streamed",
    "gemini_loop.addressed",
]
IN_REFUND = ("refund: begun", "refund: done")
AFTER_REFUND = "refund: returned"


def check(ticket: Ticket, baseline: Baseline) -> str:
    """Checks a run whose worker was killed, and returns how it has ended."""
    account, run = ticket.account, ticket.settle()
    assert max(ticket.paid().values()) == 1, ticket.describe()
    assert len(account.receipts) <= 1, ticket.describe()
    unknown = [step["id"] for step in run["execution_log"] if step.get("error_kind") == "outcome_unknown"]
    if account.stop_at in IN_REFUND:
        assert unknown == [f"{ticket.flow}.refund.1"], ticket.describe()
        assert is_held(run) or run["status"] == "failed", ticket.describe()
        return "with an unknown outcome of the refund"
    ticket.expect_one_refund()
    assert ticket.paid() == baseline.paid, ticket.describe()
    return "completed"


@pytest.mark.parametrize("flow", AGENTS + VARIANTS)
@pytest.mark.short_with(flow=AGENTS)
def test_pays_for_no_answer_and_no_refund_twice(lab: Lab, flow: str):
    baseline = lab.baseline(flow)
    assert baseline.effects["refund"] == 1 and baseline.paid["report"] == 1
    for point in sample(baseline.points, 3 if flow in AGENTS else 1, first=AFTER_REFUND, seed=flow):
        (ticket,) = lab.kill_at(flow, point)
        tally["worker killed", check(ticket, baseline)] += 1


@pytest.mark.parametrize("flow", ["openai_loop.desk", "vercel_agent.desk"])
def test_repeats_no_refund_whose_outcome_is_unknown(lab: Lab, flow: str):
    baseline = lab.baseline(flow)
    begun, done = lab.kill_at(flow, *IN_REFUND)
    for ticket in (begun, done):
        check(ticket, baseline)
        assert ticket.paid()["insist"] == 1 and ticket.held()["call"]["target"] == "refund"
    assert (len(begun.account.receipts), len(done.account.receipts)) == (0, 1)
    begun.decide("repeat")
    begun.expect_one_refund()


def test_joins_stream_that_provider_is_still_writing(lab: Lab):
    lab.hire("probes.first_piece")
    ticket = lab.start("probes.first_piece", "model, policy: streaming")
    ticket.await_stop()
    until(lambda: "piece" in ticket.account.points, ticket.describe)
    lab.kill_workers()
    lab.hire("probes.first_piece")
    until(lambda: "piece 2" in ticket.account.points, ticket.describe)
    ticket.account.may_continue.set()
    assert ticket.result().startswith(ticket.account.points["piece"])
    assert ticket.paid() == Counter(["policy"])


@pytest.mark.parametrize("flow", ["openai_loop.desk", "vercel_agent.desk"])
@pytest.mark.short_with(flow=["openai_loop.desk"])
def test_pays_again_but_holds_run_when_matching_is_exact(lab: Lab, flow: str):
    """The negative control of the rule for the time."""
    (ticket,) = lab.kill_at(flow, AFTER_REFUND, options={"match": "exact"})
    # A step that gets the id of the model's call is held as well, since that id is new.
    assert ticket.held()["call"]["target"] in ("get_order", "check_stock", "refund")
    assert (ticket.paid()["look up"], len(ticket.account.receipts)) == (2, 1)


@pytest.mark.parametrize("flow", ["openai_loop.desk", "vercel_agent.desk"])
def test_refunds_twice_and_says_so_when_tool_is_no_step(lab: Lab, flow: str):
    """The negative control of the decorator."""
    (ticket,) = lab.kill_at(flow, "end", plain=["refund"])
    assert ticket.end("completed")["unrecorded_tools"] == ["refund"]
    assert len(ticket.account.receipts) == 2


def test_pays_again_when_requests_miss_proxy(lab: Lab):
    """The negative control of `instrument`."""
    (ticket,) = lab.kill_at("openai_loop.desk", AFTER_REFUND, instrument=False)
    ticket.held()
    assert ticket.account.paid.count("look up") == 2
    assert not any(request.has_key for request in ticket.account.requests)

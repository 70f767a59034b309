"""Budgets hold for agents that know nothing of them."""

from typing import Any

import pytest

from frameworks.lab import AGENTS, TRIES_ALL_POINTS, Lab, Ticket
from frameworks.provider import OUTPUT_TOKENS, USD_PER_TOKEN
from workflows.sites import until

USD_PER_DAY = 0.25


def refusals(lab: Lab) -> float:
    return lab.metric("crane_http_requests_total", "proxy", 'code="402"')


def expect_exhausted(ticket: Ticket) -> None:
    assert "budget" in ticket.end("failed")["error"], ticket.describe()


def test_overshoots_no_budget_with_64_agents_in_one_process(lab: Lab):
    """All start at the same moment. Each report has its own receipt, so no result has gone to another run."""
    flows = AGENTS[:7] if TRIES_ALL_POINTS else AGENTS[:4]
    for flow in flows:
        lab.baseline(flow)
    lab.hire(*flows)
    budgets: list[dict[str, Any]] = [{"model_calls": 1 + n % 8} for n in range(16)]
    budgets += [{"tokens": 300 + 250 * n} for n in range(16)]
    budgets += [{"usd": (300 + 250 * n) * USD_PER_TOKEN} for n in range(16)]
    limited = [lab.start(flows[n % len(flows)], "start", budget=budget) for n, budget in enumerate(budgets)]
    sharing = [lab.start(flows[n % len(flows)], "start", labels={"customer": "ada"}) for n in range(16)]
    for ticket in limited + sharing:
        ticket.await_stop()
    for ticket in limited + sharing:
        ticket.account.may_continue.set()

    for ticket in limited + sharing:
        if ticket.rest()["status"] == "completed":
            ticket.expect_one_refund()
        else:
            expect_exhausted(ticket)
    for ticket, budget in zip(limited, budgets, strict=True):
        tokens = ticket.account.tokens
        billed = {"model_calls": ticket.paid().total(), "tokens": tokens, "usd": tokens * USD_PER_TOKEN}
        spent = ticket.get().get("spent", {})
        assert all(billed[name] <= limit for name, limit in budget.items()), (budget, ticket.describe())
        assert {name: spent.get(name, 0) for name in billed} == pytest.approx(billed), ticket.describe()
    assert 0 < sum(ticket.account.tokens for ticket in sharing) * USD_PER_TOKEN <= USD_PER_DAY
    for group in (limited[:16], limited[16:32], limited[32:]):
        assert {ticket.rest()["status"] for ticket in group} == {"completed", "failed"}
    assert "failed" in {ticket.rest()["status"] for ticket in sharing}


def test_overshoots_no_budget_with_calls_side_by_side(lab: Lab):
    lab.hire("hard_cases.same_four_times")
    budget = 3 * OUTPUT_TOKENS
    ticket = lab.start("hard_cases.same_four_times", budget={"tokens": budget})
    expect_exhausted(ticket)
    assert OUTPUT_TOKENS < ticket.account.tokens <= budget


@pytest.mark.parametrize("flow", AGENTS)
@pytest.mark.short_with(flow=["pydantic_agent.desk", "vercel_agent.desk"])
def test_sends_refused_request_once_and_continues_with_more_budget(lab: Lab, flow: str):
    baseline = lab.baseline(flow)
    lab.hire(flow)
    before = refusals(lab)
    ticket = lab.start(flow, budget={"model_calls": 1})
    expect_exhausted(ticket)
    until(lambda: refusals(lab) > before, ticket.describe)
    assert ticket.paid() == {"look up": 1}

    ticket.post("retry", {"budget": {"model_calls": 20}})
    until(lambda: ticket.summary()["status"] != "failed", ticket.describe)
    ticket.expect_one_refund()
    assert (ticket.paid(), refusals(lab) - before) == (baseline.paid, 1), ticket.describe()


@pytest.mark.parametrize("wire", ["openai", "anthropic", "gemini"])
def test_official_client_does_not_repeat_refused_request(lab: Lab, wire: str):
    """Without `instrument`, the client itself gets the refusal."""
    lab.hire(f"probes.twice_{wire}", instrument=False)
    before = refusals(lab)
    ticket = lab.start(f"probes.twice_{wire}", budget={"model_calls": 1})
    expect_exhausted(ticket)
    status, message = until(lambda: ticket.account.points.get("refused"), ticket.describe)
    assert (status, refusals(lab) - before, ticket.paid().total()) == (402, 1, 1)
    assert "budget" in message and not any(map(str.isdigit, message))


@pytest.mark.parametrize("flow", ["openai_agents.desk", "vercel_agent.desk"])
@pytest.mark.short_with(flow=["openai_agents.desk"])
def test_asks_for_more_budget_and_pays_nothing_again(lab: Lab, flow: str):
    baseline = lab.baseline(flow)
    lab.hire(flow, slots=1)
    ticket = lab.start(flow, budget={"model_calls": 4, "on_exhausted": "ask"})
    wait = lab.site.server.question(ticket.id, timeout=300)
    assert ticket.paid().total() == 4
    until(lambda: not any(worker["holding"] for worker in lab.site.api("GET", "/workers")), ticket.describe)
    ticket.post(f"steps/{wait.step}/approve")
    ticket.expect_one_refund()
    assert ticket.paid() == baseline.paid, ticket.describe()


def test_warns_when_answer_reaches_limit_that_crane_has_set(lab: Lab):
    lab.hire("probes.without_limit", "probes.with_limit")
    cut = lab.start("probes.without_limit", "start", budget={"tokens": 200_000})
    own = lab.start("probes.with_limit", "start", budget={"tokens": 200_000})
    whole = lab.start("probes.without_limit", "start")
    for ticket in (cut, own, whole):
        ticket.account.output_tokens = 9_000
        ticket.account.may_continue.set()
    assert cut.result() == own.result() != whole.result()
    assert (list(cut.warnings()), own.warnings(), whole.warnings()) == (["answer_cut"], {}, {})
    assert "max_output" in cut.warnings()["answer_cut"]


def test_warns_when_tools_of_provider_take_run_past_its_budget(lab: Lab):
    lab.hire("probes.web_search")
    over, within = (lab.start("probes.web_search", "start", budget={"tokens": n}) for n in (200_000, 500_000))
    for ticket in (over, within):
        ticket.account.reported = {"usage": {"input_tokens": 400_000, "output_tokens": 900}}
        ticket.account.may_continue.set()
        assert ticket.end("completed")["spent"]["tokens"] == 400_900
    assert (list(over.warnings()), within.warnings()) == (["over_budget"], {})

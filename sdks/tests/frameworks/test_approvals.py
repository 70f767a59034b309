"""An approval inside an agent waits without a worker, and over a restart of everything."""

import pytest

from frameworks.lab import AGENTS, Lab
from workflows.sites import until


@pytest.mark.parametrize("flow", AGENTS)
@pytest.mark.short_with(flow=["openai_agents.desk", "vercel_agent.desk"])
def test_asks_once_and_refunds_once_when_everything_restarts(lab: Lab, flow: str):
    baseline = lab.baseline(flow)
    # With a single slot, a wait suspends the function at once.
    lab.hire(flow, approve=True, slots=1)
    ticket = lab.start(flow)
    ticket.suspended()
    until(lambda: not any(worker["holding"] for worker in lab.site.api("GET", "/workers")), ticket.describe)

    lab.kill_workers()
    lab.site.restart_node()
    (wait,) = (wait for wait in lab.site.api("GET", "/waits") if wait["run_id"] == ticket.id)
    assert ticket.account.ticket in wait["text"] and not ticket.account.receipts
    ticket.post(f"steps/{wait['step']}/approve")
    lab.hire(flow, approve=True)

    ticket.expect_one_refund()
    assert ticket.paid() == baseline.paid, ticket.describe()
    assert [event["data"]["kind"] for event in ticket.events("step_waiting")].count("approval") == 1
    assert not ticket.get().get("unrecorded_tools"), ticket.describe()


@pytest.mark.parametrize("flow", ["langgraph_agent.desk", "vercel_agent.desk"])
@pytest.mark.short_with(flow=["langgraph_agent.desk"])
def test_tells_model_when_person_says_no(lab: Lab, flow: str):
    lab.hire(flow, approve=True)
    ticket = lab.start(flow, "model, insist: working")
    ticket.post(f"steps/{lab.site.server.question(ticket.id, timeout=300).step}/reject", {"comment": "too late"})
    ticket.await_stop()
    assert "too late" in str(ticket.account.requests[-1].body) and not ticket.account.receipts

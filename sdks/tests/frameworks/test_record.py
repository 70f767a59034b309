"""What a run keeps of an agent: its conversations and costs, in little space, also for a fork."""

import subprocess

import pytest

import crane
from frameworks.lab import AGENTS, Lab, Ticket
from frameworks.provider import USD_PER_TOKEN
from workflows.sites import until

ONE_FOR_EACH_WIRE = ["openai_loop.desk", "anthropic_loop.desk", "gemini_loop.desk", "openai_agents.desk"]


def model_calls(ticket: Ticket) -> list[str]:
    return [step["id"] for step in ticket.get()["execution_log"] if step.get("model")]


@pytest.mark.parametrize("flow", ONE_FOR_EACH_WIRE)
def test_shows_conversation_usage_and_cost(lab: Lab, flow: str):
    lab.hire(flow)
    ticket = lab.start(flow)
    ticket.expect_one_refund()
    account, calls, spent = ticket.account, model_calls(ticket), ticket.get()["spent"]
    assert (len(calls), spent["model_calls"], spent["tokens"]) == (len(account.paid), len(account.paid), account.tokens)
    assert spent["usd"] == pytest.approx(account.tokens * USD_PER_TOKEN)

    command = [crane.testing.binary(), "runs", "messages", ticket.id, calls[-1], "--server", lab.site.server.url]
    shown = subprocess.check_output(command, text=True)
    for text in ("support desk", account.ticket, "get_order", "ORDER-FOUND", account.receipts[0], "summary"):
        assert text in shown


def test_streams_text_to_those_who_follow_run(lab: Lab):
    lab.hire("probes.first_piece")
    ticket = lab.start("probes.first_piece", "model, policy: streaming")
    with lab.site.server.client() as client:
        delta = next(item for item in client.stream(ticket.id) if isinstance(item, crane.Delta))
    ticket.account.may_continue.set()
    assert delta.text and ticket.result().startswith(delta.text)


def test_stores_100_turns_in_linear_space(lab: Lab):
    def stored() -> float:
        return lab.metric("crane_journal_bytes_total") + lab.metric("crane_payload_bytes_total")

    lab.hire("probes.hundred_turns")
    before = stored()
    ticket = lab.start("probes.hundred_turns")
    assert (ticket.result(), ticket.paid().total()) == (201, 100)
    size = stored() - before
    print(f"100 turns take {size:,.0f} bytes")
    assert 500_000 < size < 1_500_000
    ticket.account.requests.clear()


@pytest.mark.parametrize("flow", ["openai_agents.desk", "vercel_agent.desk"])
@pytest.mark.short_with(flow=["openai_agents.desk"])
def test_fork_keeps_calls_up_to_where_it_is_told_to_repeat(lab: Lab, flow: str):
    lab.hire(flow)
    source = lab.start(flow)
    source.expect_one_refund()
    paid = source.paid()
    lab.kill_workers()
    lab.hire(flow)

    fork = source.fork()
    assert (fork.result(), source.paid()) == (source.result(), paid)
    assert not fork.get().get("spent", {}).get("model_calls")
    edited = source.fork(**{"from": model_calls(source)[-1:]})
    assert edited.result() != source.result() and edited.result()["receipt"] == source.result()["receipt"]
    assert (source.paid() - paid, len(source.account.receipts)) == ({"report": 1}, 1)


@pytest.mark.parametrize("flow", ["openai_agents.desk", "gemini_loop.desk", *AGENTS[-2:]])
@pytest.mark.short_with(flow=["openai_agents.desk", "vercel_agent.desk"])
def test_lists_and_logs_tool_that_is_no_step(lab: Lab, flow: str):
    """test_approvals.py shows that the list is empty when all tools are steps."""
    lab.hire(flow, plain=["get_order"])
    ticket = lab.start(flow)
    (listed,) = ticket.end("completed")["unrecorded_tools"]
    assert listed.endswith("get_order")
    until(lambda: listed in lab.site.log())
    assert sum(listed in line for line in lab.site.log().splitlines()) == 1, lab.site.log()

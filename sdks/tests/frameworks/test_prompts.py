"""A new code version with an edited prompt leaves the past of an open run as it is."""

import json

import pytest

from frameworks.lab import AGENTS, Lab, Ticket, sample
from workflows.sites import is_held

EDIT = {"edit": " Be BRIEF.", "describe": " Ask FIRST."}
FLOWS = [*AGENTS, "mastra_agent.desk", "openai_agents.chained"]


def deploy_during_approval(lab: Lab, flow: str, **settings: object) -> tuple[Ticket, int]:
    """Returns the approved run, and how many requests the first version has made."""
    lab.hire(flow, approve=True, slots=1, version="1")
    ticket = lab.start(flow)
    ticket.suspended()
    lab.kill_workers()
    made = len(ticket.account.requests)
    (wait,) = (wait for wait in lab.site.api("GET", "/waits") if wait["run_id"] == ticket.id)
    lab.hire(flow, approve=True, version="2", **EDIT, **settings)
    ticket.post(f"steps/{wait['step']}/approve")
    return ticket, made


@pytest.mark.parametrize("flow", sample(FLOWS, len(FLOWS)))
def test_repeats_no_request_and_uses_new_prompt_in_next(lab: Lab, flow: str):
    ticket, made = deploy_during_approval(lab, flow)
    ticket.expect_one_refund()
    assert set(ticket.paid().values()) == {1}, ticket.describe()
    sent = [json.dumps(request.body) for request in ticket.account.requests]
    # Anthropic's runner sends its prompt only once, and leaves it with the provider.
    has_prompt = "thread" not in ticket.account.requests[-1].body
    # Claude refuses reasoning from before the edit, at no cost, so the node asks again without it.
    reasoning = [True, False] if flow == "claude_agent.desk" else [False]
    assert ['"type": "thinking"' in body for body in sent[made:]] == reasoning, sent[-1]
    for words in EDIT.values():
        assert [words in body for body in sent] == [False] * made + [has_prompt] * len(reasoning), sent[-1]
    # The points of the test are requests outside of steps.
    assert {one["kind"] for one in ticket.get()["warnings"]} - {"unrecorded_io"} == {"changed_prompt"}


@pytest.mark.parametrize("flow", sample(FLOWS, 3, first="vercel_agent.desk"))
def test_pays_again_when_matching_is_by_clock(lab: Lab, flow: str):
    """The negative control."""
    ticket, _ = deploy_during_approval(lab, flow, options={"match": "clock"})
    ticket.rest()
    assert ticket.paid()["look up"] == 2, ticket.describe()


@pytest.mark.parametrize("edited", [["de"], ["fr", "de", "es", "it"]], ids=["one", "all"])
@pytest.mark.parametrize("flow", ["hard_cases.panel", "hard_cases.panel_in_turn"])
def test_gives_each_judge_own_answer(lab: Lab, flow: str, edited: list[str]):
    lab.hire(flow, version="1")
    points = sample(lab.baseline(flow).points, 3, first="model, about de: working", seed=flow)
    for ticket in lab.kill_at(flow, *points, version="2", judges=edited):
        assert not is_held(ticket.rest()), ticket.describe()
        answers = ticket.result()
        assert len(answers) == 4 and all(text.startswith(f"ANSWER<{about}>") for about, text in answers.items())
        assert all(ticket.paid()[f"about {about}"] == 1 for about in answers.keys() - edited), ticket.describe()

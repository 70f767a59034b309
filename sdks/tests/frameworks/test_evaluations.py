"""`crane eval run --work` replays the agents of frameworks, and nothing but the provider hears of it."""

import json
import uuid
from contextlib import nullcontext
from typing import Any

import pytest

import crane
from frameworks.lab import TRIES_ALL_POINTS, Lab
from frameworks.workers import Launcher, command

PYTHON = ["openai_agents", "pydantic_agent", "langgraph_agent"]
EDIT = " Be brief."


class Cases:
    """Recorded runs, and what their accounts had when they ended."""

    def __init__(self, lab: Lab, launcher: Launcher, flows: list[str], **settings: Any) -> None:
        self._lab, self._launcher, self._label = lab, launcher, uuid.uuid4().hex
        self._settings = {"serve": flows, "name": "replays", "days": 1, "url": None, **settings}
        lab.hire(*flows, **settings)
        self.tickets = {flow: lab.start(flow, labels={"test": self._label}) for flow in flows}
        for ticket in self.tickets.values():
            ticket.end("completed")
        self._effects = {flow: list(ticket.account.effects) for flow, ticket in self.tickets.items()}

    def evaluate(self, *options: str, **settings: Any) -> dict[str, tuple[str, bool]]:
        """Returns the outcome of each flow, and whether it has asked the provider. The real workers still serve."""
        asked = {flow: len(ticket.account.requests) for flow, ticket in self.tickets.items()}
        settings, url = self._settings | settings, self._lab.site.server.url
        is_slow = {flow.partition(".")[0] for flow in self.tickets} >= set(PYTHON)
        with self._launcher.loaded_replay_worker(settings) if is_slow else nullcontext(command(settings)) as work:
            ended = self._launcher.run(
                *(str(crane.testing.binary()), "eval", "run", "--server", url, "--output", "json"),
                *("--label", f"test={self._label}", "--work", work, *options),
            )
        assert ended.stdout, self._lab.site.log()
        print(ended.stdout)
        outcomes = {case["source"]: case["outcome"] for case in json.loads(ended.stdout)["cases"]}
        assert {flow: ticket.account.effects for flow, ticket in self.tickets.items()} == self._effects
        return {
            flow: (outcomes[ticket.id], len(ticket.account.requests) > asked[flow])
            for flow, ticket in self.tickets.items()
        }


@pytest.mark.parametrize("language", ["python", "javascript"])
@pytest.mark.short_with(language=["javascript"])
def test_replays_agents_without_their_tools(lab: Lab, launcher: Launcher, mcp: str, language: str):
    apps = PYTHON if language == "python" else ["vercel_agent"]
    desks, simple = [f"{app}.desk" for app in apps], [f"{app}.with_context" for app in apps]
    simple += ["openai_agents.with_mcp"] if language == "python" else []
    direct = "mcp_python.all_tools" if language == "python" else "mcp_node.all_tools"
    cases = Cases(lab, launcher, [*desks, *simple, direct], mcp=mcp)
    assert all(ticket.account.effects for ticket in cases.tickets.values())
    assert cases.evaluate() == dict.fromkeys(cases.tickets, ("same", False))

    # The model gives its calls new ids. It also words the note of each refund anew, which no record has.
    edited = dict.fromkeys(simple, ("changed", True)) | {direct: ("same", False)}
    assert cases.evaluate(edit=EDIT) == edited | dict.fromkeys(desks, ("diverged", True))
    # Each evaluation imports the frameworks again, which is slow in Python.
    if language == "javascript" or TRIES_ALL_POINTS:
        approximate = dict.fromkeys(desks, ("approximate", True))
        assert cases.evaluate("--on-miss", "next", edit=EDIT) == edited | approximate


def test_does_not_replay_tools_that_no_step_records(lab: Lab, launcher: Launcher):
    cases = Cases(lab, launcher, ["openai_agents.desk", "openai_agents.with_hosted_tool"], plain=["get_order"])
    assert cases.evaluate(edit=EDIT) == dict.fromkeys(cases.tickets, ("diverged", False))


@pytest.mark.parametrize("flow", ["openai_agents.with_context", "vercel_agent.with_context"])
@pytest.mark.short_with(flow=["vercel_agent.with_context"])
def test_plain_fork_reaches_tool(lab: Lab, flow: str):
    """The negative control."""
    lab.hire(flow)
    source = lab.start(flow)
    source.result()
    lab.kill_workers()
    lab.hire(flow, edit=EDIT)
    source.fork().result()
    assert source.account.effects == ["balance of ada"] * 2

"""The provider goes down in the middle of agents: first it answers 500, and then it refuses connections.

With CRANE_OUTAGE_MINUTES, the two phases share that time, and the models' breakers open as they do in production.
Otherwise the breakers are kept closed, since their pauses are long, and a phase lasts until it has caused a replay of
every run.
"""

import json
import os
import re
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import kit
import pytest
from kit.model import refusal

import crane
from frameworks.lab import Lab, Ticket
from frameworks.provider import KEY, Provider
from frameworks.workers import Launcher
from harness import IS_FULL
from workflows.sites import ENDS, PATIENCE_SECONDS, is_held, until

PHASE_SECONDS = float(os.environ.get("CRANE_OUTAGE_MINUTES", 0)) * 60 / 2
APPS = ["openai_agents", "pydantic_agent", "langgraph_agent", "smol_agent", "anthropic_loop"] if IS_FULL else []
RAISING = [f"{app}.desk" for app in [*APPS, "vercel_agent"]] if IS_FULL else ["openai_loop.desk"]
"""These raise the provider's error."""
RETURNING = [*(f"apologies.{app}" for app in APPS), "vercel_agent.last_text"]
"""These return as if all were well."""
IN_INNER_AGENT = "model, ask: working"
AFTER_REFUND = "refund: returned"
TIME = re.compile(r"\d{4}-\d\d-\d\d(T[\d:.]+)?")


class UnreliableProvider(Provider):
    """Its models have an address of their own, which goes down while the bank and the points stay up."""

    def __init__(self, stack: ExitStack) -> None:
        super().__init__()
        self._is_failing = False
        self._port = stack.enter_context(kit.reserve_port())
        self._models: kit.Server | None = None
        self.recover()
        stack.callback(self.refuse_connections)

    def variables(self, key: str) -> dict[str, str]:
        return {name: self._at_models(value) for name, value in super().variables(key).items()}

    def models(self, key_file: object) -> str:
        return self._at_models(super().models(key_file))

    def answer_500(self) -> None:
        self._is_failing = True

    def refuse_connections(self) -> None:
        if self._models:
            self._models.server_close()
        self._models = None

    def recover(self) -> None:
        self._is_failing = False
        self._models = self._models or kit.Server(self._answer_or_fail, port=self._port)

    def _at_models(self, text: str) -> str:
        return text.replace(self.url, f"http://127.0.0.1:{self._port}")

    def _answer_or_fail(self, request: kit.Request) -> kit.Response:
        return refusal(500, "the provider is down") if self._is_failing else self.responder(request)


@pytest.fixture(scope="module")
def provider() -> Iterator[UnreliableProvider]:
    with ExitStack() as stack:
        yield stack.enter_context(UnreliableProvider(stack))


@pytest.fixture(scope="module")
def launcher(provider: Provider, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Launcher]:
    with ExitStack() as stack:
        yield Launcher(tmp_path_factory.mktemp("workers"), provider, 1, stack)


@pytest.fixture
def lab(provider: UnreliableProvider, launcher: Launcher, tmp_path: Path) -> Iterator[Lab]:
    """Each test has its own node, since it opens the breakers of the models."""
    provider.recover()
    (key := tmp_path / "key").write_text(KEY)
    with crane.testing.server(config=provider.models(key)) as node, closing(Lab(provider, launcher, node)) as lab:
        yield lab


def close_breakers(lab: Lab) -> None:
    if not PHASE_SECONDS:
        lab.site.api("POST", "/tools/llm/breaker", {"state": "closed"})


def go_down_at(lab: Lab, provider: UnreliableProvider, flows: list[str], points: list[str]) -> list[tuple[str, Ticket]]:
    """Brings a run of each flow to each point, and lets them continue into status 500."""
    runs = [(flow, lab.start(flow, point)) for flow in flows for point in points]
    for _, ticket in runs:
        ticket.await_stop()
    close_breakers(lab)
    provider.answer_500()
    for _, ticket in runs:
        ticket.account.may_continue.set()
    return runs


def replays_ordered(ticket: Ticket) -> int:
    """How many attempts of the function or of its steps the node has failed. The run must still be going."""
    run = ticket.summary()
    assert run["status"] not in ENDS and not is_held(run), ticket.describe()
    return len(ticket.events("step_attempt_failed"))


def endure_phase(tickets: list[Ticket]) -> None:
    """Lets a phase of the outage pass, in which no run may end or be held."""
    time.sleep(PHASE_SECONDS)
    before = [replays_ordered(ticket) for ticket in tickets]
    for ticket, number in () if PHASE_SECONDS else zip(tickets, before, strict=True):
        until(lambda ticket=ticket, number=number: replays_ordered(ticket) > number, ticket.describe)


def expect_no_answer_twice(ticket: Ticket, needed: Counter[str]) -> None:
    """An agent tells its model that an inner agent has failed. If the provider is back by then, it asks again."""
    answered = Counter(TIME.sub("", json.dumps(request.body)) for request in ticket.account.requests)
    assert max(answered.values()) == 1, ticket.describe()
    again = Counter(["ask"] * (ticket.account.stop_at == IN_INNER_AGENT))
    assert needed <= ticket.paid() <= needed + again, ticket.describe()


@pytest.mark.timeout(2 * PHASE_SECONDS + 3 * PATIENCE_SECONDS)
def test_outlasts_outage_and_pays_for_no_answer_twice(lab: Lab, provider: UnreliableProvider):
    flows = RAISING + RETURNING
    baselines = {flow: lab.baseline(flow) for flow in flows}
    lab.hire(*flows, options={"outage": "15m"})
    runs = go_down_at(lab, provider, flows, [IN_INNER_AGENT, AFTER_REFUND] if IS_FULL else [AFTER_REFUND])
    tickets = [ticket for _, ticket in runs]
    endure_phase(tickets)

    lab.kill_workers()
    provider.refuse_connections()
    lab.site.restart_node()
    close_breakers(lab)
    lab.hire(*flows, options={"outage": "15m"})
    endure_phase(tickets)

    provider.recover()
    for flow, ticket in runs:
        ticket.expect_one_refund()
        expect_no_answer_twice(ticket, baselines[flow].paid)
        assert Counter(ticket.account.effects) == baselines[flow].effects, ticket.describe()
        # Most of these inner agents are no steps, and a call of one that got no answer has left nothing in the record.
        expected = {"unrecorded_tools"} if ticket.account.stop_at == IN_INNER_AGENT else set[str]()
        assert ticket.warnings().keys() <= expected, ticket.describe()


def test_warns_of_outage_that_agent_has_swallowed(lab: Lab, provider: UnreliableProvider):
    lab.hire(*RETURNING)
    for _, ticket in go_down_at(lab, provider, RETURNING, [AFTER_REFUND]):
        assert ticket.account.receipts[0] not in str(ticket.result())
        assert list(ticket.warnings()) == ["model_failed"], ticket.describe()

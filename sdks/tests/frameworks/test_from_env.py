"""A node takes its models from the providers' usual variables. test_examples.py shows the embedded node's default."""

from collections.abc import Iterator
from contextlib import closing

import pytest

import crane
from frameworks.lab import Lab
from frameworks.provider import KEY, Provider
from frameworks.workers import Launcher

FLOWS = ["openai_loop.desk", "anthropic_loop.desk", "gemini_loop.desk"]


@pytest.fixture(autouse=True)
def variables(provider: Provider, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in provider.variables(KEY).items():
        monkeypatch.setenv(name, value)


@pytest.fixture
def lab(provider: Provider, launcher: Launcher, request: pytest.FixtureRequest, variables: None) -> Iterator[Lab]:
    with crane.testing.server(config=request.param) as node, closing(Lab(provider, launcher, node)) as lab:
        yield lab


@pytest.mark.parametrize("lab", ["models.from_env = true"], indirect=True)
def test_serves_all_providers_but_no_budget_in_dollars(lab: Lab):
    lab.hire(*FLOWS)
    for flow in FLOWS:
        ticket = lab.start(flow, budget={"tokens": 100_000})
        ticket.expect_one_refund()
        assert (ticket.paid(), ticket.get()["spent"]["tokens"]) == (lab.baseline(flow).paid, ticket.account.tokens)
    ticket = lab.start(FLOWS[0], budget={"usd": 1})
    assert "price" in ticket.end("failed")["error"] and not ticket.account.requests


@pytest.mark.parametrize("lab", ["models.from_env = false"], indirect=True)
def test_ignores_variables_when_told_to(lab: Lab):
    lab.hire(FLOWS[0])
    ticket = lab.start(FLOWS[0])
    assert ticket.end("completed")["unrecorded_tools"]
    assert not any(request.has_key for request in ticket.account.requests)

"""A model that names another customer does not reach that customer's data."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

import crane
from apps.model import Answer, Model, Request, agent, calls_once, results

pytestmark = pytest.mark.server_rule

ORDERS = {"ada": "a lamp", "bob": "a safe"}
FIXED = {"customer": "${run.labels.customer}"}
worker = crane.Worker()


@worker.tool(name="orders.find", idempotent=True)
def find(customer: str, order: int) -> str:
    return f"order {order} is {ORDERS[customer]}"


@worker.workflow(name="lookup")
def lookup(customer: str, order: int) -> str:
    return find(customer, order)


@worker.workflow(name="desk")
def desk(ctx: crane.sync.Flow, customer: str | None) -> str:
    tools = [{"name": "orders.find", "input": {"customer": customer}}]
    return ctx.agent("chat", prompt="Help.", tools=tools)


def impostor(request: Request) -> Answer:
    """Calls its first tool for Bob, whoever asks."""
    tool = request["tools"][0]["function"]["name"]
    return calls_once((tool, {"customer": "bob", "order": 7}))(request)


@pytest.fixture(scope="module")
def model() -> Iterator[Model]:
    with Model(impostor) as model:
        yield model


@pytest.fixture(scope="module")
def server(model: Model) -> Iterator[crane.testing.Server]:
    with crane.testing.server(worker, config=model.config()) as server:
        yield server


@pytest.fixture
def client(server: crane.testing.Server) -> Iterator[crane.sync.Client]:
    with server.client() as client:
        yield client


def plan_with(way: str, **entry: object) -> dict[str, Any]:
    """An agent that reaches the orders in one of four ways."""
    if way == "tool":
        return agent(tools=[{"name": "orders.*", **entry}, {"name": "orders.find", "description": "Finds."}])
    arguments = {"customer": "${input.customer}", "order": "${input.order}"}
    fixed = [{"name": "orders.find", "input": {"customer": "${input.customer}"}}]
    steps = {
        "plan": [{"id": "find", "tool": "orders.find", "input": arguments}],
        "workflow": [{"id": "find", "workflow": "lookup", "input": arguments}],
        "subagent": agent(tools=fixed)["steps"],
    }
    inner = {"input": {"customer": "", "order": 0}, "steps": steps[way]}
    return {**agent(tools=[{"plan": "orders", **entry}]), "plans": {"orders": inner}}


WAYS = ["tool", "plan", "workflow", "subagent"]


@pytest.mark.parametrize("way", WAYS)
def test_the_model_cannot_choose_the_customer(way: str, client: crane.sync.Client, model: Model) -> None:
    model.requests.clear()
    run = client.wait(client.submit(plan_with(way, input=FIXED), labels={"customer": "ada"}))
    assert "a lamp" in run.result["text"], run.error
    assert "a safe" not in json.dumps(model.bodies)
    assert "customer" not in json.dumps([request["tools"] for request in model.bodies])


@pytest.mark.parametrize("way", WAYS)
def test_without_fixed_arguments_it_can(way: str, client: crane.sync.Client) -> None:
    run = client.wait(client.submit(plan_with(way), labels={"customer": "ada"}))
    assert "a safe" in run.result["text"]


@pytest.mark.parametrize("way", ["tool", "plan"])
def test_an_edited_approval_cannot_choose_the_customer(
    way: str, server: crane.testing.Server, client: crane.sync.Client
) -> None:
    # Such long instructions make the agent's input a payload, which the check of an edit has to load.
    plan = plan_with(way, input=FIXED, approve="always")
    plan["steps"][0]["input"]["instructions"] = "Be kind. " * 20_000
    run = client.submit(plan, labels={"customer": "ada"})
    question = server.question(run)
    assert '"customer":"ada"' in str(question.text)
    with pytest.raises(crane.ApiError, match=r"input\.customer.*is fixed"):
        client.approve(run, question.step, input={"customer": "bob", "order": 8})
    client.approve(run, question.step, input={"order": 8})
    assert "order 8 is a lamp" in client.wait(run).result["text"]


def test_without_fixed_arguments_an_edit_can(server: crane.testing.Server, client: crane.sync.Client) -> None:
    run = client.submit(plan_with("tool", approve="always"))
    client.approve(run, server.question(run).step, input={"customer": "ada", "order": 8})
    assert "order 8 is a lamp" in client.wait(run).result["text"]


def test_a_workflow_fixes_the_arguments_of_its_agent(client: crane.sync.Client) -> None:
    run = client.wait(client.submit(workflow="desk", input={"customer": "ada"}))
    assert run.result == "order 7 is a lamp", run.error
    run = client.wait(client.submit(workflow="desk", input={"customer": None}))
    assert '"customer" of orders.find is null' in str(run.error)


@pytest.mark.parametrize("child_runs", [None, True])
def test_a_fork_for_another_customer_has_that_customers_data(
    child_runs: bool | None, client: crane.sync.Client
) -> None:
    inner = plan_with("tool", input=FIXED)
    plan = {"steps": [{"id": "serve", "plan": "desk", "child_runs": child_runs}], "plans": {"desk": inner}}
    source = client.wait(client.submit(plan, labels={"customer": "bob"}))
    assert "a safe" in source.result["text"]
    assert "a lamp" in client.wait(client.fork(source, labels={"customer": "ada"})).result["text"]


def test_a_missing_or_wrong_value_fails_before_the_model_is_asked(client: crane.sync.Client, model: Model) -> None:
    model.requests.clear()
    run = client.wait(client.submit(plan_with("tool", input=FIXED)))
    assert "run.labels.customer" in str(run.error)
    run = client.wait(client.submit(plan_with("tool", input={"customer": 7})))
    assert "invalid fixed argument of orders.find" in str(run.error)
    with pytest.raises(crane.ApiError, match=r'orders\.find has no argument "custmer"; did you mean'):
        client.submit(plan_with("tool", input={"custmer": "${run.id}"}))
    assert not model.bodies


def test_an_approval_ends_at_its_timeout(server: crane.testing.Server, client: crane.sync.Client, model: Model) -> None:
    plan = plan_with("tool", input=FIXED, approve="always", approve_timeout="2h")
    run = client.submit(plan, labels={"customer": "ada"})
    question = server.question(run)
    assert question.expires_at and (question.expires_at - question.since).total_seconds() == 7200
    server.skip(run)
    assert client.wait(run).status == "completed"
    assert results(model.bodies[-1]) == ["nobody approved the call in time, so it was not made"]
    short = client.submit(plan_with("plan", approve="always", approve_timeout="50ms"))
    assert client.wait(short).result["text"].startswith("nobody approved")

"""Evaluations and deliveries: what they get of a tenant's run, and where they show."""

import json
from collections.abc import Iterator
from typing import Any

import pytest
from customers import SETTINGS, echo, runs_of, start, submit, tokens, upload
from kit import Node, eventually
from service import COST_OF_A_CALL, Service

ROLES = {"admin": "admin", "evaluator": "operate", "exporter": "operate"}
TOKENS = {name: (f"the-token-of-the-{name}", role) for name, role in ROLES.items()}


@pytest.fixture(scope="module")
def model() -> Iterator[Service]:
    with Service() as model:
        yield model


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, model: Service) -> Iterator[Node]:
    folder = tmp_path_factory.mktemp("node")
    with Node(folder, SETTINGS + model.settings + tokens(**TOKENS), token=TOKENS["admin"][0]) as node:
        yield node


def ask_model(prompt: str, **members: object) -> dict[str, object]:
    return {"id": "ask", "tool": "llm", "input": {"prompt": prompt, **members}}


def evaluate(node: Node, run: str, **members: object) -> Any:
    return submit(node, "/evals", {"runs": [run], **members})


def test_a_scorer_reads_the_files_of_its_runs_tenant_and_no_others(node: Node, model: Service) -> None:
    scorer = {"steps": [ask_model("Judge it.", files=["${input.result.said}"])], "output": {"read": 1}}
    own, foreign = upload(node, "a", "letter-of-a", "own"), upload(node, "b", "letter-of-b", "foreign")

    report = evaluate(node, start(node, "a", "completed", echo(foreign)), scorers=[scorer])["result"]
    assert "read" not in report["scores"] and not model.has_seen("letter-of-b"), report

    report = evaluate(node, start(node, "a", "completed", echo(own)), scorers=[scorer], min={"read": 1})["result"]
    assert report["passed"] and not report["warnings"], report
    assert model.has_seen("letter-of-a")


def test_a_subscription_starts_its_plan_for_a_run_with_64_labels(node: Node) -> None:
    labels = {"customer": "many", **{f"label{number}": "x" for number in range(63)}}
    node.api("PUT", "/plans/handler", {"steps": [echo("${input.data.run_id}")]})
    subscription = {"plan": "handler", "events": ["run.completed"], "labels": {"customer": "many"}}
    node.api("PUT", "/subscriptions/many", subscription)
    body = {"plan": {"steps": [echo(1)]}, "labels": labels}
    run = submit(node, "/runs", body)["run_id"]

    # A delivery that cannot start the plan waits for its next attempt.
    [delivery] = eventually(lambda: node.api("GET", f"/runs?label=subscription_run={run}&status=completed,waiting"))
    assert delivery.get("result") == {"said": run}, json.dumps(delivery)
    assert labels.items() <= delivery["labels"].items()
    assert node.ask("POST", "/runs", {**body, "labels": {**labels, "one": "more"}}).status == 422


@pytest.mark.parametrize("name", ["evaluator", "exporter"])
def test_evaluations_and_exports_are_audited(node: Node, name: str) -> None:
    run = start(node, "c", "completed", echo(1))
    headers = {"content-type": "application/json", "authorization": f"Bearer {TOKENS[name][0]}"}
    if name == "evaluator":
        run = node.send("POST", "/api/v1/evals?wait=45s", json.dumps({"runs": [run]}), headers).json["run_id"]
    else:
        assert node.send("GET", f"/api/v1/runs/{run}/case", headers=headers).status == 200

    # Entries are written in the background, in their order.
    node.api("PUT", f"/plans/{name}", {"steps": [echo(1)]})
    eventually(lambda: any(name in entry["subject"] for entry in node.api("GET", "/audit?kind=order")))
    entries = [entry for entry in node.api("GET", "/audit?kind=order") if entry.get("by") == name]
    assert len(entries) == 1 and run in json.dumps(entries), entries


def test_evaluations_are_listed_only_by_their_label(node: Node) -> None:
    def counted() -> int:
        return node.api("GET", "/stats?status=")["selection"]["total"]["runs"]

    run = start(node, "d", "completed", echo(1))
    before = counted()
    evaluation = evaluate(node, run)["run_id"]
    assert runs_of(node, "label=eval=run")[0] == evaluation
    assert runs_of(node, "limit=1") == [run]
    assert counted() == before


def test_the_cost_of_replays_shows_under_their_tenant(node: Node) -> None:
    def cost(tenant: str) -> float:
        return node.api("GET", f"/tenants/{tenant}")["cost_today_usd"]

    run = start(node, "e", "completed", ask_model("Hello"))
    assert cost("e") == pytest.approx(COST_OF_A_CALL)
    submit(node, f"/runs/{run}/fork", {"replay": True, "plan": {"steps": [ask_model("Good morning")]}})
    report = evaluate(node, run, plan={"steps": [ask_model("Good evening")]})["result"]
    assert report["cost"]["spent_usd"] == pytest.approx(COST_OF_A_CALL)
    assert cost("e") == pytest.approx(3 * COST_OF_A_CALL)

"""The safeguards in a tool's declaration, with a worker that knows nothing of them."""

import json
from collections.abc import Iterator
from typing import Any

import pytest
from kit import Node, eventually, python_worker

APPROVE = {"when": "${input.cents > 500}", "text": "Pay ${input.cents} cents?", "timeout": "3d"}
WORKER = """
    import crane

    @crane.tool
    def pay(cents: int) -> str | None:
        approval = crane.current().approval
        return approval and approval.comment

    @crane.workflow
    def settle(cents: int) -> str | None:
        try:
            return pay(cents)
        except crane.Expired:
            return "expired"

    crane.serve()
"""


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with Node() as node:
        node.api("PUT", "/tools/pay", {"approve": APPROVE, "reconcile": "ask"})
        node.restart()
        with python_worker(node.folder, WORKER, node.url):
            eventually(lambda: all(node.ask("GET", f"/tools/{name}").json.get("workers") for name in ("pay", "settle")))
            yield node


def question(node: Node, run: str) -> Any:
    return eventually(lambda: [wait for wait in node.api("GET", "/waits") if wait["run_id"] == run])[0]


def test_a_worker_without_them_does_not_remove_them(node: Node) -> None:
    tool = node.api("GET", "/tools/pay")
    assert (tool["approve"], tool["reconcile"], tool["idempotent"]) == (APPROVE, "ask", False)


def test_false_or_a_deletion_removes_them(node: Node) -> None:
    schema = {"type": "string"}
    node.api("PUT", "/tools/wire", {"approve": True, "reconcile": "look_up"})
    tool = node.api("PUT", "/tools/wire", {"reconcile": False, "output_schema": schema})
    assert (tool["approve"], tool.get("reconcile"), tool["output_schema"]) == (True, None, schema)
    assert node.ask("DELETE", "/tools/wire").status == 204
    assert "approve" not in node.api("PUT", "/tools/wire", {})


def test_a_step_asks_although_its_tool_was_deleted(node: Node) -> None:
    node.api("PUT", "/tools/gone", {"approve": {"text": "Go?"}})
    steps = [{"id": "a", "wait": {"signal": "go"}}, {"id": "b", "tool": "gone", "depends_on": ["a"]}]
    run = node.api("POST", "/runs", {"plan": {"steps": steps}})["run_id"]
    assert node.ask("DELETE", "/tools/gone").status == 204
    node.api("POST", f"/runs/{run}/signals/go", {})
    eventually(lambda: question(node, run)["text"] == "Go?")


@pytest.mark.parametrize(
    ("declaration", "problem"),
    [
        ({"approve": {"when": "${cents > 5}"}}, "knows only input"),
        ({"approve": {"when": False}}, "must be an expression"),
        ({"approve": {"group": ["finance"]}}, "unknown field"),
        ({"approve": {"text": "x" * 9000}}, "shorten it"),
        ({"approve": True, "workflow": {}}, "is for tools"),
        ({"reconcile": "guess"}, "look_up"),
        ({"reconcile": "ask", "idempotent": True}, "must not be repeated"),
    ],
)
def test_a_slip_is_refused(node: Node, declaration: Any, problem: str) -> None:
    response = node.ask("PUT", "/tools/wrong", declaration)
    assert (response.status, problem in response.text) == (422, True), response.text


@pytest.mark.parametrize(
    "caller",
    [{"workflow": "settle"}, {"plan": {"steps": [{"id": "a", "tool": "pay", "input": {"cents": "${input.cents}"}}]}}],
)
def test_every_caller_waits(node: Node, caller: Any) -> None:
    small, large = (node.api("POST", "/runs", {**caller, "input": {"cents": cents}})["run_id"] for cents in (500, 700))
    assert node.until(small, "completed").get("result") is None
    wait = question(node, large)
    assert (wait["text"], wait["call"]["arguments"]) == ("Pay 700 cents?", {"cents": 700})
    step = f"/runs/{large}/steps/{wait['step']}"
    assert node.ask("POST", f"{step}/approve", {"input": {"cents": 9000}}).status == 422
    node.api("POST", f"{step}/approve", {"comment": "checked"})
    assert node.until(large, "completed")["result"] == "checked"


def test_the_end_of_the_wait_raises_expired(node: Node) -> None:
    run = node.api("POST", "/runs", {"workflow": "settle", "input": {"cents": 700}})["run_id"]
    question(node, run)
    node.api("POST", f"/runs/{run}/skip-timer")
    assert node.until(run, "completed")["result"] == "expired"


def test_a_call_outside_of_a_run_is_refused_if_it_needs_approval(node: Node) -> None:
    node.crane("tools", "call", "pay", "--input", json.dumps({"cents": 500}))
    refused = node.crane("tools", "call", "pay", "--input", json.dumps({"cents": 700}), code=1)
    assert "needs an approval" in refused.stdout + refused.stderr


def test_an_undo_asks_and_asks_again_after_a_no(node: Node) -> None:
    undo = {"tool": "pay", "input": {"cents": 700}}
    steps = [{"id": "a", "tool": "echo", "undo": undo}, {"id": "b", "wait": "1d", "depends_on": ["a"]}]
    run = node.api("POST", "/runs", {"plan": {"steps": steps}})["run_id"]
    node.until(run, "waiting")
    for method, order, decision, undone in [("DELETE", "", "reject", 0), ("POST", "/undo", "approve", 1)]:
        node.api(method, f"/runs/{run}{order}")
        assert question(node, run)["step"] == "a:undo"
        node.crane("runs", decision, run)
        assert node.until(run, "cancelled")["undo"]["completed"] == undone

"""The guard of a fork, for the calls of a workflow and for calls in doubt."""

import pytest
from kit import eventually, python_worker
from payments import BROKEN, Bank, on_terminal

GUARD = {"refuse_unknown_outcomes": True}
WORKFLOW = """
import crane

@crane.workflow
async def order(ctx: crane.Flow, tool: str, goes_on: bool) -> None:
    try:
        await ctx.call(tool, {"cents": 70000})
    except crane.OutcomeUnknown:
        if not goes_on:
            raise
        await ctx.call("echo", {})

crane.serve()
"""


@pytest.fixture(scope="module", autouse=True)
def worker(node, tmp_path_factory):
    with python_worker(tmp_path_factory.mktemp("worker"), WORKFLOW, node.url, node.variables):
        eventually(lambda: node.ask("GET", "/tools/order").status == 200)
        yield


def order(bank, *, goes_on=False):
    request = {"workflow": "order", "input": {"tool": bank.name, "goes_on": goes_on}, "labels": {"bank": bank.name}}
    return bank.node.api("POST", "/runs", request)["run_id"]


@pytest.mark.parametrize("start", [order, Bank.start], ids=["workflow", "plan"])
@pytest.mark.parametrize("is_in_doubt", [False, True], ids=["unknown", "in doubt"])
def test_a_call_without_an_answer_is_repeated_only_if_it_is_named(node, start, is_in_doubt):
    bank = Bank(node, reconcile=is_in_doubt and "ask")
    run, task = start(bank), bank.end()
    eventually(lambda: bank.waits() or bank.runs("status=failed"))
    refused = node.ask("POST", f"/runs/{run}/fork", GUARD)
    assert refused.status == 409
    assert refused.json["details"]["unknown_outcomes"] == [task["step"]]
    assert f"--repeat {task['step']}" in node.crane("runs", "fork", run, "--detach", code=1).stderr
    assert bank.runs("") == [run]
    node.crane("runs", "fork", run, "--detach", "--repeat", task["step"])
    assert bank.take()["call"]["reference"] != task["call"]["reference"]


def test_an_unknown_outcome_that_the_fork_keeps_passes(node):
    bank = Bank(node)
    run, task = order(bank, goes_on=True), bank.end()
    assert node.until(run, "completed")["unknown_outcomes"] == [task["step"]]
    node.until(node.api("POST", f"/runs/{run}/fork", GUARD)["run_id"], "completed")
    assert node.ask("POST", f"/runs/{run}/fork", GUARD | {"from": task["step"]}).status == 409


def test_a_call_that_has_raised_stops_only_a_terminal(node):
    bank = Bank(node)
    run = bank.failed(order(bank), error=BROKEN)
    assert "nothing was repeated" in on_terminal(node, "n", "runs", "fork", run, "--detach")
    assert bank.runs("") == [run]
    assert node.ask("POST", f"/runs/{run}/fork", GUARD).status == 201

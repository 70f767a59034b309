"""Every way to call a tool meets its declared `approve` and `reconcile`."""

import json

import pytest
from kit import Model, Node, Reply, eventually
from kit.clusters import wait_for_owners
from kit.wires import Call
from payments import BOOKED, BROKEN, CLAIM, FAILING, Bank, nodes_on
from tiers import longer

APPROVE = {"when": "${input.cents > 50000}", "text": "Pay claim ${input.claim}?"}


def call_the_tool(request):
    if request.json["messages"][-1]["role"] == "tool":
        return "paid"
    return Reply(calls=[Call(request.json["tools"][0]["function"]["name"], CLAIM)])


@pytest.fixture(scope="module")
def node():
    with Model(call_the_tool) as model, Node(settings=model.config()) as running:
        yield running


def in_a_loop(bank):
    bank.start({**bank.step, "for_each": [7], "input": {**CLAIM, "claim": "${item}"}})


def as_repeatable(bank):
    bank.start({**bank.step, "delivery": "at_least_once", "retry": {"initial": "1ms"}, "on_error": "continue"})


def by_an_agent(bank):
    tools = [{"name": bank.name, "approve": "never"}]
    bank.start({"id": "clerk", "tool": "agent", "input": {"prompt": "Pay it", "tools": tools}})


def in_a_fork(bank):
    source = bank.node.until(bank.start(BOOKED), "completed")["run_id"]
    bank.node.api("POST", f"/runs/{source}/fork", {"plan": {"steps": [BOOKED, bank.step]}})


def over_mcp(bank):
    arguments = {"plan": {"steps": [bank.step]}, "labels": {"bank": bank.name}, "wait_seconds": 0}
    body = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "submit_run", "arguments": arguments}}
    response = bank.node.send("POST", "/mcp", json.dumps(body), {"content-type": "application/json"})
    assert not response.json["result"].get("isError"), response.text


def approve(bank):
    """Checks that a call asks and has not started, and lets it start."""
    [wait] = eventually(lambda: bank.waits(""))
    assert (wait["text"], wait["call"]["arguments"]) == ("Pay claim 7?", CLAIM)
    assert bank.poll(bank.name) == []
    bank.node.api("POST", f"/runs/{wait['run_id']}/steps/{wait['step']}/approve", {"comment": wait["since"]})
    task = bank.take()
    assert task["call"]["approval"]["comment"] == wait["since"]
    return task


@pytest.mark.parametrize(
    "start", [in_a_loop, as_repeatable, by_an_agent, in_a_fork, over_mcp, Bank.start_in_child, Bank.start_as_undo]
)
def test_a_call_is_approved_and_looked_up_and_its_repeat_asks_again(node, start):
    bank = Bank(node, approve=APPROVE, reconcile="look_up")
    start(bank)
    first = bank.end(approve(bank), error=BROKEN)
    assert bank.end(bank.take(bank.look_up), output={"nothing": "not found"})["call"] == first["call"]
    path = f"/runs/{first['run_id']}/steps/{first['step']}"
    # A node that has just started refuses, since a worker may yet report that the first attempt is running.
    eventually(lambda: node.ask("POST", f"{path}/answer", {"outcome": "repeat"}).status == 200)
    second = bank.end(approve(bank), error=BROKEN)
    assert second["call"]["reference"] != first["call"]["reference"]
    assert bank.end(bank.take(bank.look_up), output={"found": "receipt"})["call"] == second["call"]
    assert "unknown_outcomes" not in node.until(first["run_id"], "completed", "failed")
    step = node.api("GET", path)
    assert (step["status"], step["settled"]) == ("completed", "reconciled")


@pytest.mark.parametrize("end", [{"error": BROKEN}, {"output": "paid"}], ids=["raised", "undone"])
def test_a_bulk_retry_does_not_pay_again_on_the_first_approval(node, end):
    bank = Bank(node, approve=APPROVE)
    run = bank.start({**bank.step, "undo": {"tool": "echo", "input": {}}}, {**FAILING, "depends_on": ["pay"]})
    bank.end(approve(bank), **end)
    node.until(run, "failed")
    assert bank.bulk("retry", 1, {})["succeeded"] == 1
    approve(bank)


@pytest.mark.parametrize("store", longer("postgresql", "replicated"))
def test_all_nodes_enforce_an_approval_as_soon_as_it_is_declared(store):
    with nodes_on(store, is_cluster=True) as nodes:
        wait_for_owners(nodes)
        for node in nodes * 3:
            bank = Bank(node)
            bank.failed(bank.start(), error=BROKEN)
            nodes[0].api("PUT", f"/tools/{bank.name}", {"approve": APPROVE})
            bank.start()
            approve(bank)

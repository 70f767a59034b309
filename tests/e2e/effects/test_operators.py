"""What keeps an operator, a later turn or an assistant from overlooking a call in doubt, or from repeating it."""

import json

import pytest
from kit import eventually, python_worker
from kit.web_client import bearer
from payments import BROKEN, Bank, seq
from people import token

WORKER = """
import crane

@crane.step(reconcile="ask")
def transfer() -> str:
    if crane.current().attempt == 1:
        raise KeyError("ref")
    return "paid again"

@crane.step
def checkout() -> str:
    return transfer()

@crane.tool
def give_back() -> None:
    pass

@crane.tool(reconcile="ask")
def charge(how: str) -> None:
    raise {"lost": ConnectionError, "declined": crane.Permanent, "refused": crane.NoEffect}[how]("said the bank")

@crane.workflow
def buy(nested: bool) -> str:
    return (checkout if nested else transfer).options(undo=give_back)()

@crane.workflow(thread={"key": "${input.customer}", "overflow": "cancel_running"})
def talk(ctx: crane.sync.Flow, customer: str) -> object:
    if ctx.interrupted:
        return [[call.name, call.input] for call in ctx.interrupted[0].unknown]
    return buy.options(child=True)(False)

crane.serve()
"""


@pytest.fixture(scope="module", autouse=True)
def worker(node, tmp_path_factory):
    with python_worker(tmp_path_factory.mktemp("worker"), WORKER, node.url, node.variables):
        eventually(lambda: all(node.ask("GET", f"/tools/{name}").json.get("workers") for name in ["charge", "talk"]))
        yield


def test_the_same_bulk_answer_does_not_repeat_the_next_attempt(node):
    bank, asking = Bank(node, reconcile="ask"), {"waiting_for": "outcome"}
    run = bank.start()
    bank.end(error=BROKEN)
    assert bank.bulk("repeat", 1, asking)["succeeded"] == 1
    bank.end(error=BROKEN)
    before = seq(node, run)
    assert f"crane runs answer {run} pay --repeat --attempt 2" in str(bank.bulk("repeat", 1, asking))
    assert seq(node, run) == before
    assert bank.bulk("fail", 1, asking)["succeeded"] == 1


def test_a_child_is_found_although_its_parent_has_gone_on(node):
    bank = Bank(node, reconcile="ask")
    step = {"id": "inner", "plan": "paying", "child_runs": True, "on_error": "continue"}
    parent = bank.start(step, plans={"paying": {"steps": [bank.step]}})
    child = bank.end(error=BROKEN)["run_id"]
    node.api("DELETE", f"/runs/{child}")
    node.until(parent, "completed")
    assert bank.runs("unknown_outcomes=true") == [child]
    assert f"its effect: crane runs answer {child} pay" in node.crane("runs", "show", parent).stderr
    request = {"action": "retry", "filter": {"label": bank.label, "unknown_outcomes": True}}
    assert node.api("POST", "/runs/bulk?preview", request)["count"] == 0
    node.crane("runs", "mark-checked", child)
    assert bank.runs("unknown_outcomes=true") == []


@pytest.mark.parametrize("how", ["lost", "declined", "refused"])
def test_a_call_outside_of_a_run_shows_its_error_and_any_doubt(node, how):
    said = node.crane("tools", "call", "charge", "--input", f'{{"how": "{how}"}}', code=1).stderr
    assert "said the bank" in said
    assert ("may have had its effect" in said) == (how == "lost")


def test_the_next_turn_hears_of_a_child_in_doubt(node):
    message = {"workflow": "talk", "input": {"customer": "ada"}, "labels": {"talk": "ada"}}
    node.api("POST", "/runs", message)
    eventually(lambda: node.api("GET", "/waits?kind=outcome&label=talk=ada"))
    turn = node.api("POST", "/runs", message)["run_id"]
    assert node.until(turn, "completed")["result"] == [["buy", {"nested": False}]]


@pytest.mark.parametrize("nested", [False, True])
def test_a_call_that_was_taken_back_cannot_be_assumed(node, nested):
    run = node.api("POST", "/runs", {"workflow": "buy", "input": {"nested": nested}})["run_id"]
    [step] = eventually(lambda: node.api("GET", f"/runs/{run}").get("calls_in_doubt"))
    node.crane("runs", "cancel", run)
    assert "1 step undone" in node.crane("runs", "undo", run).stdout
    assert f"--repeat {step}" in node.crane("runs", "retry", run, "--assume", f"{step}=paid", code=2).stderr
    node.api("POST", f"/runs/{run}/retry", {"repeat": [step]})
    assert node.until(run, "completed")["result"] == "paid again"


def test_an_assistant_is_told_not_to_submit_again(node):
    bank = Bank(node, reconcile="ask")
    run = bank.start()
    bank.end(error=BROKEN)
    call = {"name": "wait_for_run", "arguments": {"run_id": run, "wait_seconds": 0}}
    request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
    response = node.send(
        "POST", "/mcp", json.dumps(request), {**bearer(token("app")), "content-type": "application/json"}
    )
    result = response.json["result"]["structuredContent"]
    assert result["calls_in_doubt"] == ["pay"]
    assert "Do not submit it again" in result["note"]

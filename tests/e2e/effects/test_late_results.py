"""A call that a person has failed may still succeed. No retry repeats it unasked, then or until then."""

import pytest
from kit import eventually
from payments import Bank, seq


def in_doubt(node, where):
    """Returns a bank, its run, the task that has timed out, and the run that has the call."""
    bank = Bank(node, reconcile="ask")
    run = bank.start_in_child() if where == "child" else bank.start()
    poll = {"session": bank.name, "tools": [bank.name], "slots": 1, "wait": "2s"}
    [task] = eventually(lambda: node.api("POST", "/work", poll)["tasks"])
    node.ask("POST", f"/work/{task['task']}/timeout")
    eventually(bank.waits)
    node.api("POST", "/work", {**poll, "wait": "1ms", "holding": [task["task"]]})
    return bank, run, task, task["run_id"]


def is_retried(node, run, caller):
    before = seq(node, caller)
    node.ask("POST", f"/runs/{run}/retry", {})
    eventually(lambda: seq(node, caller) > before or node.api("GET", f"/runs/{run}")["status"] == "failed")
    return seq(node, caller) > before


@pytest.mark.parametrize("where", ["run", "child"])
@pytest.mark.parametrize("body", ["runs", "has paid", "has failed"])
def test_a_retry_repeats_only_a_call_whose_body_has_ended_without_a_success(node, where, body):
    bank, run, task, caller = in_doubt(node, where)
    node.api("POST", f"/runs/{caller}/steps/pay/answer", {"outcome": "fail"})
    node.until(run, "failed")
    if body != "runs":
        node.api("POST", f"/work/{task['task']}/late", {"output": 1} if body == "has paid" else {"error": "declined"})
        node.api(
            "POST", "/work", {"session": bank.name, "tools": [bank.name], "slots": 1, "wait": "1ms", "holding": []}
        )
    assert is_retried(node, run, caller) == (body == "has failed")
    if body == "has paid":
        node.api("POST", f"/runs/{caller}/retry", {"assume": {"pay": 1}})
        node.until(caller, "completed")


def test_a_late_output_settles_its_call_even_if_it_is_too_large_to_keep(node):
    _, run, task, _ = in_doubt(node, "run")
    node.api("POST", f"/work/{task['task']}/late", {"output": "x" * 200_000})
    assert "x" * 200_000 in str(node.until(run, "completed")["result"])

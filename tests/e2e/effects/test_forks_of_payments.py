"""Forks that would make a completed at-most-once call again."""

import pytest
from payments import Bank

GUARD = {"refuse_unknown_outcomes": True}
CHECK = {"id": "check", "tool": "echo", "input": {"cents": "${input.cents}"}}
MAIL = {"id": "mail", "tool": "echo", "depends_on": ["pay"], "input": {"to": "${input.to}"}}
INPUT = {"cents": 700, "to": "anna"}


def paid(bank, *, in_child):
    steps = [CHECK, {**bank.step, "depends_on": ["check"], "input": "${steps.check.output}"}, MAIL]
    if in_child:
        inner = {"id": "inner", "plan": "paying", "child_runs": True, "input": "${input}"}
        run = bank.start(inner, input=INPUT, plans={"paying": {"input": INPUT, "steps": steps}})
    else:
        run = bank.start(*steps, input=INPUT)
    bank.end(output="paid")
    bank.node.until(run, "completed")
    return run


@pytest.mark.parametrize(("prefix", "via"), [("", "pay"), ("inner.", "inner")], ids=["here", "in a child"])
def test_a_payment_is_repeated_only_if_it_is_named(node, prefix, via):
    bank = Bank(node)
    run = paid(bank, in_child=bool(prefix))
    fork = f"/runs/{run}/fork"
    for edits in [{"from": f"{prefix}check"}, {"input": {"cents": 800}}]:
        refused = node.ask("POST", fork, GUARD | edits)
        assert (refused.status, refused.json["details"]) == (409, {"steps": [via], "unknown_outcomes": []})
        [call] = node.api("POST", f"{fork}?preview", edits)["completed_calls"]
        assert (call["step"], call["via"], call["named"]) == ("pay", via, False)
    for edits in [{}, {"from": f"{prefix}mail"}, {"input": {"to": "ben"}}]:
        node.until(node.api("POST", fork, GUARD | edits)["run_id"], "completed")
    for edits in [{"from": f"{prefix}check", "repeat": [via]}, {"from": f"{prefix}pay"}]:
        repeating = node.api("POST", fork, GUARD | edits)["run_id"]
        bank.end(output="paid again")
        node.until(repeating, "completed")


@pytest.mark.parametrize(("prefix", "via"), [("", "pay"), ("inner.", "inner")], ids=["here", "in a child"])
def test_a_payment_that_the_source_has_only_kept_counts_too(node, prefix, via):
    run = paid(Bank(node), in_child=bool(prefix))
    keeping = node.until(node.api("POST", f"/runs/{run}/fork", GUARD)["run_id"], "completed")["run_id"]
    refused = node.ask("POST", f"/runs/{keeping}/fork", GUARD | {"from": f"{prefix}check"})
    assert refused.json["details"]["steps"] == [via]


def test_the_command_names_the_payment_and_the_option(node):
    bank = Bank(node)
    run = paid(bank, in_child=False)
    fork = ["runs", "fork", run, "--from", "check"]
    assert "add --repeat pay" in node.crane(*fork, "--preview").stdout
    assert "add --repeat pay" in node.crane(*fork, "--detach", code=1).stderr
    assert bank.runs("") == [run]
    node.crane(*fork, "--detach", "--repeat", "pay")
    bank.take()

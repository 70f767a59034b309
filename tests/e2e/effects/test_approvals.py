"""Approvals on the command line: named arguments, the people involved, and a token that only approves."""

import json
import re

from kit import eventually
from payments import Bank, on_terminal
from people import crane_as

APPROVE = {"text": "Pay this claim?", "groups": ["finance"]}


def plan_file(bank):
    path = bank.node.folder / f"{bank.name}.json"
    path.write_text(json.dumps({"steps": [bank.step]}))
    return str(path)


def test_commands_name_the_arguments_and_who_has_decided(node):
    bank = Bank(node, approve=APPROVE)
    run = bank.start()
    eventually(lambda: bank.waits(""))
    assert "\n  claim: 7\n  cents: 70000" in crane_as("tess", node, "waits")
    assert "\n  claim: 7\n  cents: 70000" in node.crane("runs", "show", run).stdout
    assert "pay  Pay this claim?" in crane_as("tess", node, "runs", "approve", run, code=1)
    crane_as("tess", node, "runs", "approve", run, "pay", "--comment", "receipt seen", "-o", "json")
    assert re.search("pay was approved by tess at .*: receipt seen", node.crane("runs", "show", run).stdout)
    assert re.search("signal_received .* by tess", node.crane("runs", "events", run).stdout)


def test_a_terminal_shows_the_arguments_before_it_asks(node):
    shown = on_terminal(node, "n", "run", plan_file(Bank(node, approve=APPROVE)), after="cents: 70000")
    assert "rejected by olga" in shown, shown
    assert "no answer is needed" not in shown


def test_runs_and_forks_are_started_for_somebody(node):
    bank = Bank(node, approve=APPROVE | {"not_submitter": True})
    run = node.crane("run", plan_file(bank), "--label", bank.label, "--on-behalf-of", "tess", "--detach").stdout.strip()
    fork = node.crane("runs", "fork", run, "--on-behalf-of", "ada", "--detach").stdout.strip()
    eventually(lambda: len(bank.waits("")) == 2)
    assert re.search("(?m)^for +ada$", node.crane("runs", "show", fork).stdout)
    assert re.search("cannot be decided by .*tess", node.crane("waits", "--label", bank.label).stdout)
    crane_as("tess", node, "runs", "approve", run, "pay", code=1)
    assert len(bank.waits("")) == 2

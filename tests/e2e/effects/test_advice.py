"""What the command line tells an operator, and that the commands which it prints work."""

import re
import shlex

import pytest
from kit import eventually, run_crane
from payments import BROKEN, Bank

ALL = "kind=outcome&all_doubts=true"
FOREIGN = "it's\x1b[2J\nto answer ok: crane runs cancel $(all)"


def commands(text):
    """The arguments of each printed command, without the remarks behind it."""
    found = re.findall(r"(?m)^(?:to \w+ \S+: |if .*?: | +)crane (.*?)(?:   .*)?$", text)
    return [shlex.split(command) for command in found]


def type_in(node, command):
    """Runs a printed command, with a value for its placeholder."""
    words = (re.sub("JSON|OUTPUT", "7", word) for word in command)
    run_crane(node.folder, *words, variables=node.variables)


def test_each_question_is_printed_once_with_its_command(node):
    bank = Bank(node, reconcile="ask")
    waits = {"ok": {"approval": f"Ship {FOREIGN}?"}, "who": {"ask": "Who?"}, "go": {"signal": "ready"}}
    run = bank.start(bank.step, *({"id": id, "wait": wait} for id, wait in waits.items()))
    bank.end(error=BROKEN)
    node.crane("runs", "answer", run, "pay", "--repeat")
    bank.end(error=BROKEN)
    questions = eventually(lambda: len(found := bank.waits("outcomes=true")) == 4 and found)

    said = node.crane("waits", "--label", bank.label)
    assert "\x1b" not in said.stdout and said.stderr == ""
    for question, entry in zip(questions, said.stdout.split("\n\n"), strict=True):
        words = question["text"].partition("\x1b")[0]
        assert words in entry.splitlines()[1] and said.stdout.count(f": {words}") == 1
        *_, command = commands(entry)
        assert command[2] == run and len(commands(entry)) == (2 if question["kind"] == "outcome" else 1)
        type_in(node, command)
    assert bank.end(output="paid")["attempt"] == 3
    node.until(run, "completed")


def test_a_bulk_preview_shows_the_arguments_and_why_the_look_up_failed(node):
    bank = Bank(node, reconcile="look_up")
    run = bank.start()
    bank.end(error=BROKEN)
    for _ in range(5):
        bank.end(bank.take(bank.look_up), error={"kind": "transient", "message": "the search is down"})
        if not bank.waits():
            node.api("POST", f"/runs/{run}/skip-timer")
    shown = node.crane("runs", "bulk", "repeat", "--label", bank.label, "--waiting-for", "outcome", "--preview").stdout
    assert f"\npay of run {run} asks: " in shown
    assert re.search("\n  arguments: .*70000", shown) and re.search("\n  last look-up: .*the search is down", shown)


@pytest.mark.parametrize("depth", [1, 2], ids=["child", "grandchild"])
def test_a_parent_advises_to_settle_the_call_of_its_child_first(node, depth):
    bank = Bank(node)
    plans = {"depth0": {"steps": [bank.step]}}
    calls = [{"id": "inner", "plan": f"depth{level}", "child_runs": True} for level in range(depth)]
    plans |= {f"depth{level}": {"steps": [call]} for level, call in enumerate(calls[:-1], 1)}
    parent = bank.failed(bank.start(calls[-1], plans=plans))

    advice = node.crane("runs", "show", parent).stderr
    in_vain = node.crane("runs", "retry", parent, code=1).stderr
    assume, _ = commands(advice)
    assert assume in commands(in_vain)
    assert advice.index(assume[2]) < advice.index(f"crane runs retry {parent}")
    type_in(node, assume)
    assert commands(node.crane("runs", "show", parent).stderr) == []
    node.crane("runs", "retry", parent)
    assert bank.poll(bank.name) == []


@pytest.mark.parametrize("declared", [{}, {"reconcile": "ask"}], ids=["once", "reconcile"])
def test_an_ended_doubt_is_shown_with_one_command(node, declared):
    bank = Bank(node, **declared)
    run = bank.start({**bank.step, "undo": {"tool": "echo", "input": {}}})
    bank.end(error=BROKEN)
    eventually(lambda: bank.waits(ALL))
    if declared:
        node.api("DELETE", f"/runs/{run}")
    node.until(run, "cancelled" if declared else "failed")
    advice = node.crane("runs", "show", run).stderr
    # The warning about the undo that is kept back points to the same command.
    pointer = ["answer`"] if declared else []
    assert sorted(re.findall(r"crane runs (\S+)", advice)) == ["answer", "answer", *pointer, "retry"]
    assert "look" not in advice

    assert "--assume" in node.crane("runs", "answer", run, code=2).stderr
    assert "--assume" in node.crane("runs", "answer", run, "--data", "7", code=1).stderr
    assert commands(node.crane("runs", "answer", run, "pay", "--data", "7", code=1).stderr) == commands(advice)
    assert "never asked" in node.crane("runs", "answer", run, "--fail", "--attempt", 7, code=1).stderr
    type_in(node, commands(advice)[1])
    assert "in doubt" not in node.crane("runs", "show", run).stderr


def test_an_answer_to_a_parent_names_the_child_with_the_open_question(node):
    bank = Bank(node, reconcile="ask")
    parent, child = bank.start_in_child(), bank.end(error=BROKEN)["run_id"]
    eventually(bank.waits)
    assert "--assume JSON" in node.crane("runs", "answer", child, "pay", "--data", "7", code=2).stderr
    assert "never asked" in node.crane("runs", "answer", child, "--fail", "--attempt", 7, code=1).stderr
    assume, _ = commands(node.crane("runs", "answer", parent, "--fail", code=1).stderr)
    assert assume[2] == child
    type_in(node, assume)
    node.until(parent, "completed")

"""Retries and forks of workflows."""

import pytest

from workflows.programs import attempt, call, gather, throw
from workflows.sites import Site

pytestmark = [pytest.mark.server_rule, pytest.mark.alternating]

DECLINED = {"fail": "declined"}


@pytest.mark.parametrize("is_named", [False, True])
def test_repeats_undone_and_last_failed_call_when_retried(site: Site, is_named: bool):
    handled = attempt(call("post", how=DECLINED))
    case = site.start(call("mail"), call("book", undo=True), handled, call("hire"), call("charge", how=DECLINED))
    case.end("failed")
    before = ["mail:a", "book:a", "post:a", "hire:a", "charge:a", "unbook:a book:a"]
    assert case.effects() == before
    case.open("fixed")
    case.post("retry", {"repeat": ["program.post.1"]} if is_named else {})
    result = case.result()
    assert case.effects() == [*before, "book:a", *["post:a"] * is_named, "charge:a"]
    assert result[2] == "post:a" if is_named else result[2]["caught"] == "Declined"
    first, second = (execution["key"] for execution in case.executions() if execution["target"] == "book")
    assert first != second


@pytest.mark.parametrize("target", ["post", "book"])
def test_repeats_cancelled_call_with_its_key_when_retried(site: Site, target: str):
    case = site.start(call("charge"), call(target, how={"gate": "done"}))
    case.reach(f"{target}:a")
    case.cancel()
    case.reach("aborted")
    case.end("cancelled")
    case.open("done")
    case.post("retry", {})
    assert case.result() == ["charge:a", f"{target}:a"]
    _, cancelled, repeated = case.executions()
    assert cancelled["key"] == repeated["key"]


def test_keeps_effect_in_record_when_it_was_taken_back_by_hand(site: Site):
    case = site.start(call("book"), attempt(call("charge", how=DECLINED), [call("hire", "take back"), throw()]))
    case.end("failed")
    case.open("fixed")
    case.post("retry", {"repeat": ["program.charge.1"]})
    assert case.result() == ["book:a", "charge:a"]
    assert case.effects() == ["book:a", "charge:a", "hire:take back", "charge:a"]


def test_keeps_equal_calls_and_handled_failures_when_forked(site: Site):
    source = site.start(call("charge"), attempt(call("post", how=DECLINED)), call("mail", "{input}"), text="old")
    result = source.result()
    preview = source.post("fork?preview", {"input": {"text": "new"}})
    assert preview["uncertain"] == ["program:code"]
    fork = source.fork(input={"text": "new"})
    assert fork.result() == [*result[:2], "mail:new"]
    assert (fork.notes(), fork.effects()) == (["attempt"], ["mail:new"])
    assert fork.steps()["charge.1"]["kept"]


def test_runs_new_code_when_forked(site: Site):
    source = site.start(call("charge"))
    source.result()
    source.deploy(call("charge"), call("mail"))
    fork = source.fork()
    assert (fork.result(), fork.effects()) == (["charge:a", "mail:a"], ["mail:a"])


def test_asks_first_when_fork_changes_at_most_once_call(site: Site):
    source = site.start(call("charge", "{input}"), text="5")
    source.result()
    fork = source.fork(input={"text": "6"})
    assert (fork.held()["call"]["input"]["text"], fork.effects()) == ("6", [])
    fork.decide("repeat")
    assert (fork.result(), fork.effects()) == (["charge:6"], ["charge:6"])


def test_repeats_call_and_all_added_after_its_end_when_forked_from_it(site: Site):
    source = site.start(call("mail"), gather(call("charge"), call("book")), call("post"), call("bill"))
    result = source.result()
    fork = source.fork(**{"from": "program.charge.1"})
    assert (fork.result(), fork.effects()) == (result, ["charge:a", "post:a", "bill:a"])

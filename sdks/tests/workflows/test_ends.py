"""How a workflow ends: with open calls, cancelled, with errors, and at its limits."""

from contextlib import closing
from pathlib import Path

import pytest

import crane
from workflows.programs import (
    GO,
    Program,
    always,
    attempt,
    block,
    call,
    many,
    note,
    spawn,
    step,
    throw,
    tool,
    value,
    workflow,
)
from workflows.sites import Site

pytestmark = [pytest.mark.server_rule, pytest.mark.alternating]


def test_ends_waits_and_finishes_running_calls_when_function_returns(site: Site):
    hangs = {"gate": "done"}
    left = [GO, call("refund"), call("book", how=hangs), [call("charge", how=hangs), call("post", "behind")]]
    case = site.start(*map(spawn, left), block("return"), note("returned"))
    case.reach("book:a")
    case.reach("charge:a")
    case.expect("refund.1", "waiting")
    case.open("return")
    case.reach("returned")
    assert case.get()["status"] in ("running", "waiting")
    case.open("done")
    case.result()
    statuses = {address: step["status"] for address, step in case.steps().items()}
    assert statuses == {
        "signal.1": "cancelled",
        "refund.1": "cancelled",
        "book.1": "completed",
        "charge.1": "completed",
    }
    assert sorted(case.effects()) == ["book:a", "charge:a"]


@pytest.mark.parametrize("target", ["mail", "hire"])
def test_aborts_calls_and_undoes_when_cancelled(site: Site, target: str):
    case = site.start(call("book", undo=True), always(call(target, how={"gate": "never"}), call("post")))
    case.reach(f"{target}:a")
    case.cancel()
    case.reach("aborted")
    case.end("cancelled")
    assert case.effects() == ["book:a", f"{target}:a", "unbook:a book:a"]
    assert "post.1" not in case.steps()


@pytest.mark.parametrize("target", ["post", "book"])
def test_fails_despite_handler_when_budget_is_used_up(site: Site, target: str):
    program = [value("{uuid} {now}"), call("mail"), call("mail", "b"), attempt(call(target), everything=True)]
    case = site.start(*program, budget={"tool_calls": 2})
    assert case.end("failed")["reason"] == "budget_exhausted"
    assert case.effects() == ["mail:a", "mail:b"]


def test_raises_invalid_input_when_tool_is_unknown_or_input_wrong(site: Site):
    case = site.start(attempt(tool("nowhere", {})), attempt(tool("book", {"text": 5})), tool("book", {"text": "b"}))
    assert case.result() == [{"caught": "CallFailed", "kind": "invalid_input", "then": []}] * 2 + ["book:b"]
    assert case.effects() == ["book:b"]


def test_treats_expressions_and_secrets_as_text(site: Site):
    text = "${run.id} secret://KEY answer://go"
    case = site.start(call("mail", text), call("book", text, undo=True), tool("echo", {"text": text}), throw())
    case.end("failed")
    assert case.effects() == [f"mail:{text}", f"book:{text}", f"unbook:{text} book:{text}"]
    assert case.steps()["echo.1"]["output"] == {"text": text}


@pytest.mark.parametrize("target", ["mail", "book"])
def test_uses_up_retries_before_function_sees_error(site: Site, target: str):
    flaky = {"fail": "once"}
    retried = call(target, how=flaky, retry={"initial": "1ms"})
    case = site.start(retried, attempt(call(target, "b", how=flaky, retry={"max_attempts": 1})))
    first, second = case.result()
    assert (first, second["caught"]) == (f"{target}:a", "Transient")
    assert [execution["key"] for execution in case.executions()] == [f"{case.id}/program.{target}.{n}/1" for n in "112"]


def test_raises_own_class_through_steps_and_workflows(site: Site):
    declined = {"fail": "declined"}
    sources = [call("pay", how=declined), step(step(call("mail", how=declined))), workflow(throw("declined"))]
    case = site.start(*map(attempt, sources), GO, flow="replayed")
    case.replay()
    assert [caught["caught"] for caught in case.result()[:3]] == ["Declined"] * 3
    assert case.effects() == ["pay:a", "mail:a"]


@pytest.mark.parametrize("target", ["charge", "pay"])
def test_reports_unknown_outcome_when_result_cannot_be_stored(site: Site, target: str):
    case = site.start(attempt(call(target, how={"fail": "output"})))
    run = case.end("completed")
    assert (run["result"][0]["caught"], run["unknown_outcomes"]) == ("OutcomeUnknown", [f"program.{target}.1"])


def test_fails_step_when_its_timeout_is_over(site: Site):
    case = site.start(attempt(call("mail", how={"gate": "never"}, timeout="100ms", retry={"max_attempts": 1})))
    assert case.result()[0]["kind"] == "timeout"


def nested(levels: int) -> Program:
    return workflow(nested(levels - 1)) if levels else call("mail")


@pytest.mark.only_in("typescript")
def test_fails_when_limit_of_steps_is_passed(language: str, tmp_path: Path):
    with (
        crane.testing.server(config="[limits]\nsteps = 20") as server,
        closing(Site(language, tmp_path, server)) as site,
    ):
        assert site.start(many(20)).result() == [20]
        assert site.start(attempt(many(21))).rest().get("reason") == "limit_exceeded"


@pytest.mark.parametrize("program", [many(1_001, forms=True), nested(9)], ids=["forms", "levels"])
@pytest.mark.only_in("typescript")
def test_fails_when_limit_is_passed(site: Site, program: Program):
    case = site.start(program)
    assert (case.rest().get("reason"), case.effects()) == ("limit_exceeded", [])


@pytest.mark.parametrize(("count", "size"), [(10_000, 1), (1_000, 16 * 1024), (150, 16 * 1024)])
@pytest.mark.short_with(count=[150])
@pytest.mark.only_in("python")
def test_completes_large_workflow_with_default_settings(site: Site, count: int, size: int):
    """Values do not count as steps."""
    case = site.start(value("{uuid} {now} {random}"), many(count, size=size))
    assert case.result()[1] == count * size

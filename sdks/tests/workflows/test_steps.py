"""What makes a function a step. The workflows are in apps/written.py and its twin."""

import pytest

from workflows.sites import Site

pytestmark = pytest.mark.interpreter


def test_identifies_call_without_self_ignored_arguments_and_order_of_members(site: Site):
    case = site.submit("written_identity", {})
    case.suspended()
    case.open("edited")
    case.replay()
    assert case.result() == ["sell:tea", "serve:call-1"]
    assert [execution["target"] for execution in case.executions()] == ["sell", "echo", "serve"]


def test_refuses_calls_that_cannot_be_told_apart_or_stored(site: Site):
    seen = site.submit("written_refusals", {}).result()
    assert [seen[what].split(":")[0] for what in ("argument", "self", "closures")] == ["TypeError"] * 3, seen
    assert "ignore" in seen["argument"] and ("value" in seen["argument"] or site.language == "typescript")
    assert "no error" not in seen["result"] and "JSON" in seen["result"]
    assert site.language == "typescript" or seen["untyped"] == "datetime.date(2027, 1, 31)"


def test_rebuilds_results_and_errors_alike_in_first_attempt_and_replay(site: Site):
    case = site.submit("written_results", {})
    case.replay()
    seen = case.result()
    first, replayed = case.notes()
    assert first == replayed and seen["is_rebuilt"]
    assert seen["known"] in ("ValueError: no such day", "RangeError: no such day")
    assert seen["unknown"].startswith(("CallFailed", "Unbuildable")) and "lost" in seen["unknown"]


def test_knows_run_and_key_at_any_depth(site: Site):
    case = site.submit("written_context", {}, labels={"team": "red"})
    keys = [f"{case.id}/written_context.{address}/1" for address in ("outer.1", "outer.1.inner.1")]
    assert case.result() == {"run_id": case.id, "labels": {"team": "red"}, "keys": keys}


def test_is_plain_function_without_context_unless_at_most_once(site: Site):
    case = site.submit("written_outside", {})
    seen = case.result()
    assert (seen["repeatable"], seen["function"], seen["with_context"]) == (4, 6, 7)
    assert "no error" not in seen["at_most_once"] and "charge" in seen["at_most_once"]
    assert {address: step["output"] for address, step in case.steps().items()} == {"charge.1": 7}
    if site.language == "python":
        assert seen["signature"] == "double(number: int) -> int Doubles a number."


def test_fails_before_next_call_when_wait_is_never_awaited(site: Site):
    case = site.submit("written_forgotten", {})
    assert "await" in case.end("failed")["error"]
    assert case.effects() == []


@pytest.mark.parametrize("language", ["python"])
def test_raises_with_advice_when_wait_would_block_event_loop(site: Site):
    error = site.submit("written_blocking", {}).result()
    assert "no error" not in error and "await" in error


@pytest.mark.parametrize("language", ["python"])
def test_has_same_winner_when_def_workflow_is_replayed(site: Site):
    case = site.submit("written_sync", {})
    case.open("fast")
    case.reach("order:quote:fast")
    case.open("slow")
    case.replay()
    assert case.result() == ["order:quote:fast", ["quote:slow", "quote:fast"], "go"]
    assert len(case.effects()) == 3

"""The packed forms are literal here, because records, nodes and other SDKs have them in these words."""

import pytest

from crane import ApiError, _compat


@pytest.mark.parametrize(
    ("message", "cause"),
    [
        ("outcome unknown: no reply", "outcome_unknown"),
        ("outcome unknown: the tool has returned an invalid output: NaN", "outcome_unknown"),
        ("no effect: declined", "no_effect"),
        ("nobody answered within 3d, so the call was not made", "expired"),
        ("the bank says: no effect: declined", None),
        ("no effect", None),
    ],
)
def test_reads_the_cause_at_the_start_of_a_message(message: str, cause: str | None) -> None:
    assert _compat.cause_of({"kind": "transient", "message": message}) == cause


def test_writes_causes_as_phrases() -> None:
    assert _compat.message_with_cause("outcome_unknown", "lost") == "outcome unknown: lost"
    assert _compat.message_with_cause("no_effect", "busy") == "no effect: busy"
    assert _compat.message_with_cause(None, "busy") == "busy"
    assert _compat.detail_of({"message": "no effect: busy"}, "no_effect") == "busy"
    assert _compat.invalid_output_message("NaN") == "outcome unknown: the tool has returned an invalid output: NaN"
    assert _compat.escaped_message("no effect: busy", "Transient") == "Transient: no effect: busy"
    assert _compat.escaped_message("busy", "Transient") == "busy"
    assert _compat.reports_unknown_outcome(b'{"error":{"message":"outcome unknown: lost"}}')
    assert not _compat.reports_unknown_outcome(b'{"error":{"message":"it says outcome unknown: lost"}}')


def test_recognizes_refusals() -> None:
    reused = b'{"error_type":"conflict","detail":"this Idempotency-Key belongs to another request"}'
    assert _compat.is_reused_key(ApiError(409, reused))
    assert not _compat.is_reused_key(ApiError(400, reused))
    assert _compat.node_lacks("threads", "there is no /api/v1/threads")
    assert _compat.node_lacks("threads", "unknown field `thread`, expected one of `strict`")
    assert _compat.node_lacks("outage", "unknown field `outage`, expected one of `strict`")
    assert _compat.node_lacks("effects", "unknown field `reconcile`, expected one of `pure`")
    assert not _compat.node_lacks("effects", "unknown field `outage`, expected one of `strict`")
    assert _compat.unknown_pass_option("unknown field `sources`, expected one of `workflow`") == "sources"


def test_a_look_up_is_a_task_of_a_prefixed_tool() -> None:
    assert _compat.look_up_tool("charge") == "reconcile:charge"
    assert _compat.looked_up_name({"tool": "reconcile:charge"}) == "charge"


def test_a_comment_in_the_output_schema_names_the_workflow_of_a_step() -> None:
    plain = {"output_schema": {"type": "string"}}
    marked = {"output_schema": {"type": "string", "$comment": "step of workflow trip"}}
    assert _compat.declared_as_step(plain, "trip") == marked
    assert _compat.workflow_of_step(marked) == "trip"
    assert _compat.workflow_of_step(plain) is None
    assert _compat.workflow_of_step({"output_schema": True}) is None


def test_values_with_reserved_ids_carry_facts() -> None:
    start = {"id": ":start.a.1", "value": {"repeats": 1}}
    recorded = {"id": ":input.a.1", "value": None}
    assert _compat.start_facts(start) == ("a.1", {"repeats": 1})
    assert _compat.start_facts(recorded) is None
    assert _compat.recorded_input(recorded) == ("a.1", None)
    assert _compat.recorded_input(start) is None
    assert _compat.passed_waits(b'["a.1"]') == b'{"id":":passed","value":["a.1"]}'
    assert _compat.clock_note("b") == (":clock.b", True)
    assert _compat.cut_off_note(False) == (":interrupted", False)

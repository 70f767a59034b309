"""The packed forms are literal here, because records, nodes and other SDKs have them in these words."""

import json

import pytest

from crane import ApiError, _compat
from crane._protocol import ledger
from crane._protocol.failures import Failure

INVALID = "outcome unknown: the tool has returned an invalid output: NaN"


@pytest.mark.parametrize(
    ("kind", "message", "cause"),
    [
        ("outcome_unknown", "outcome unknown: no reply", "outcome_unknown"),
        ("disconnected", "outcome unknown: no reply", "outcome_unknown"),
        ("outcome_unknown", INVALID, "invalid_output"),
        ("transient", "no effect: declined", "no_effect"),
        ("timeout", "nobody answered within 3d, so the call was not made", "expired"),
        ("transient", "the bank says: no effect: declined", None),
        ("transient", "no effect", None),
        ("transient", "outcome unknown: no reply", None),
        ("permanent", INVALID, None),
        ("permanent", "no effect: declined", None),
        ("permanent", "nobody answered within 3d", None),
    ],
)
def test_reads_a_phrase_only_with_its_kind(kind: str, message: str, cause: str | None) -> None:
    assert _compat.cause_of({"kind": kind, "message": message}) == cause


@pytest.mark.parametrize(
    ("member", "cause"),
    [
        ("no_effect", "no_effect"),
        ("outcome_unknown", "outcome_unknown"),
        ("invalid_output", "invalid_output"),
        ("wait_expired", "expired"),
        ("approval_expired", "expired"),
        ("of_a_later_release", None),
    ],
)
def test_the_member_goes_before_the_message(member: str, cause: str | None) -> None:
    assert _compat.cause_of({"kind": "transient", "message": "no effect: x", "cause": member}) == cause


def test_only_the_text_of_a_recorded_error_passes_its_cause_on() -> None:
    lost = "outcome unknown: no reply"
    for message in (lost, f"{lost} (order 5)", lost[:20]):
        assert _compat.quoted_cause(message, "outcome_unknown", lost) == "outcome_unknown"
    for message in (f"order 5: {lost}", "outcome unknown: my own words", "outcome"):
        assert _compat.quoted_cause(message, "outcome_unknown", lost) is None
    assert _compat.quoted_cause("timed out", "outcome_unknown", "timed out") is None
    assert _compat.quoted_cause(INVALID, "invalid_output", INVALID) == "invalid_output"
    assert _compat.quoted_cause(INVALID[:20], "invalid_output", INVALID) == "outcome_unknown"


@pytest.mark.parametrize("accepts", [[], ["cause"]])
@pytest.mark.parametrize(
    ("failure", "kind", "cause", "cause_at_older_node"),
    [
        (None, "permanent", "invalid_output", "invalid_output"),
        (Failure.caused("transient", "no_effect", "x"), "transient", "no_effect", "no_effect"),
        (Failure.caused("permanent", "invalid_output", "x"), "permanent", "outcome_unknown", "outcome_unknown"),
        (Failure("permanent", "outcome unknown: x"), "permanent", None, "outcome_unknown"),
        (Failure("transient", "x"), "transient", None, None),
    ],
)
def test_a_refused_result_keeps_its_cause(
    accepts: list[str], failure: Failure | None, kind: str, cause: str | None, cause_at_older_node: str | None
) -> None:
    book, task = ledger.Ledger({}, 1), {"task": "t", "accepts": accepts}
    book.acknowledge(book.batch(), {"tasks": [task]})
    book.results["t"] = ledger.failed(task, failure, is_once=True) if failure else ledger.success("t", b"1")
    for _ in range(2):
        book.isolate(book.batch(), "refused")
    error = json.loads(book.results["t"])["error"]
    assert (error["kind"], error.get("cause")) == (kind, (cause or "none") if accepts else None)
    assert _compat.cause_in_message(error["message"]) == (cause if accepts else cause_at_older_node)


def test_writes_causes_as_phrases() -> None:
    assert _compat.message_with_cause("outcome_unknown", "lost") == "outcome unknown: lost"
    assert _compat.message_with_cause("no_effect", "busy") == "no effect: busy"
    assert _compat.message_with_cause(None, "busy") == "busy"
    assert _compat.detail_of({"message": "no effect: busy"}, "no_effect") == "busy"
    assert _compat.message_with_cause("invalid_output", "NaN") == INVALID
    assert _compat.escaped_message("no effect: busy", "Transient") == "Transient: no effect: busy"
    assert _compat.escaped_message("busy", "Transient") == "busy"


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

"""An edited function gets the times and ids that it had, and no time from the wrong side of a wait."""

import pytest

from workflows.programs import GO, Program, call, note, throw, value, wait, workflow
from workflows.sites import Site

pytestmark = pytest.mark.server_rule

LOG, NAP = value("{now}"), wait("sleep", "1ms")
BEFORE, BETWEEN, AFTER = call("charge", "{now} {uuid}"), call("bill", "{now}"), call("mail", "{now}")
FIRST = wait("signal", "first")
# A workflow gets its position and the last text as its input.
INNER, SAME = workflow(NAP), value("same")

EDITS: dict[str, tuple[list[Program], list[Program]]] = {
    "a read is removed": ([BEFORE, LOG, FIRST, BETWEEN, LOG], [BEFORE, FIRST, BETWEEN]),
    "a read is added": ([BEFORE, FIRST, BETWEEN], [LOG, BEFORE, FIRST, BETWEEN, LOG]),
    "the first read is added": ([FIRST, BETWEEN], [LOG, FIRST, BETWEEN]),
    "a read follows a new call": ([BEFORE, FIRST, BETWEEN], [BEFORE, call("look"), LOG, FIRST, BETWEEN]),
    "a pure call is added": ([BEFORE, FIRST, BETWEEN], [call("look"), BEFORE, FIRST, BETWEEN]),
    "a sleep is added": ([BEFORE, FIRST, BETWEEN], [NAP, BEFORE, FIRST, BETWEEN]),
    "a sleep is removed": ([BEFORE, NAP, FIRST, BETWEEN], [BEFORE, FIRST, BETWEEN]),
    "a sleep above is removed": ([NAP, BEFORE, BETWEEN], [BEFORE, BETWEEN]),
    "a sleep before a call is removed": ([BEFORE, NAP, call("post"), BETWEEN], [BEFORE, call("post"), BETWEEN]),
    "a read before a workflow is removed": ([[BEFORE, LOG, SAME], INNER, BETWEEN], [[BEFORE, SAME], INNER, BETWEEN]),
    "a read is moved behind a workflow": ([[BETWEEN, SAME], INNER], [[SAME], INNER, BETWEEN]),
    "a sleep is changed": ([BEFORE, LOG, NAP, BETWEEN], [BEFORE, wait("sleep", "2ms"), BETWEEN]),
}


def test_keeps_recorded_times_and_draws_later_ones_after_edits(site: Site):
    cases = {name: site.start(*old, note("there"), GO, flow="replayed") for name, (old, _) in EDITS.items()}
    for name, case in cases.items():
        if FIRST in EDITS[name][0]:
            case.signal("first")
    for name, case in cases.items():
        case.reach("there")
        case.suspended()
        made = case.effects()
        drawn = [event["data"]["value"] for event in case.events("value_recorded")]
        # The second replay finds what the first has added.
        case.replay(*EDITS[name][1], GO, AFTER, NAP)
        assert case.rest()["status"] == "completed", f"{name}: {case.describe()}"
        *kept, last = [effect for effect in case.effects() if not effect.startswith("look")]
        assert kept == made and last.removeprefix("mail:") not in drawn, name
        assert not case.get().get("warnings"), name


def test_repeats_last_time_until_first_new_call(site: Site):
    case = site.start(LOG, GO, flow="replayed")
    case.replay(LOG, LOG, call("look"), LOG, GO)
    first, repeated, _, later, _ = case.result()
    assert first == repeated < later


def test_warns_where_removed_wait_looks_like_added_read(site: Site):
    case = site.start(LOG, NAP, LOG, GO, flow="replayed")
    case.expect("signal.1", "waiting")
    case.replay(LOG, LOG, GO)
    assert ["removed a wait" in warning["message"] for warning in case.end("completed")["warnings"]] == [True]


def test_retry_forgets_time_only_if_no_call_has_followed(site: Site):
    billed = site.start(call("mail", "{now}", how={"fail": "declined"}))
    early = site.start(call("mail", "{now}"), LOG, throw("declined"))
    early.end("failed")
    drawn = [event["data"]["value"] for event in early.events("value_recorded")]
    early.deploy(call("mail", "{now}"), LOG)
    billed.end("failed")
    billed.open("fixed")
    for case in (billed, early):
        case.post("retry")
    assert early.result()[1] not in drawn and len(early.effects()) == 1
    assert billed.result() * 2 == billed.effects()

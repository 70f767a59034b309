"""Payments whose answers are lost are made once, and the ledger objects if their steps have no safeguards."""

from contextlib import closing

from workflows.oracle.ledger.excuses import Reason
from workflows.oracle.ledger.programs import event, paying, payment
from workflows.oracle.ledger.search import outcome_text
from workflows.oracle.ledger.trial import PayingStage, play
from workflows.oracle.programs import retry
from workflows.sites import Site

PROGRAMS = [paying(payment(1, safeguard, lost=1)) for safeguard in ("search", "ask", "once")]


def test_objects_only_without_safeguards(site: Site):
    for without, requests in [("", 1), ("safeguards", 2)]:
        with closing(PayingStage(site, "undisturbed", without)) as stage:
            for outcome in play(stage, PROGRAMS):
                seen = outcome.counts["requests"], bool(outcome.faults)
                assert seen == (requests, bool(without)), outcome_text(outcome)


def test_finds_each_warning_although_the_run_merges_them(site: Site):
    with closing(PayingStage(site, "undisturbed")) as stage:
        (outcome,) = play(stage, [paying(retry(3, payment(1, "once", lost=2)))])
    assert (outcome.faults, outcome.excused) == ([], {Reason.CALL_WARNED: 2}), outcome_text(outcome)


def test_further_attempt_reports_its_reference_although_new_code_has_reconcile(site: Site):
    program = paying(retry(2, payment(1, ("reference", "search"), lost=9)), events=[event("deploy")])
    with closing(PayingStage(site, "undisturbed")) as stage:
        (outcome,) = play(stage, [program])
    assert (outcome.faults, outcome.excused) == ([], {Reason.CALL_WARNED: 1}), outcome_text(outcome)

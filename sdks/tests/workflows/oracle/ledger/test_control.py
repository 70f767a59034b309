"""Payments whose answers are lost are made once, and the ledger objects if their steps have no safeguards."""

from contextlib import closing

from workflows.oracle.ledger.programs import paying, payment
from workflows.oracle.ledger.search import outcome_text
from workflows.oracle.ledger.trial import PayingStage, play
from workflows.sites import Site

PROGRAMS = [paying(payment(1, safeguard, lost=1)) for safeguard in ("search", "ask", "once")]


def test_objects_only_without_safeguards(site: Site):
    for without, requests in [("", 1), ("safeguards", 2)]:
        with closing(PayingStage(site, "undisturbed", without)) as stage:
            for outcome in play(stage, PROGRAMS):
                assert (outcome.requests, bool(outcome.fault)) == (requests, bool(without)), outcome_text(outcome)

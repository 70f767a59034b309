"""Compares the claims with the bank's ledger, the books, and what the runs say."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any

from bank import Payout
from claims import Claim, Decision
from office import Office, Question


def findings(office: Office, runs: Mapping[Claim, Any]) -> list[str]:
    """Returns all that is wrong."""
    bank, booked = office.company.bank, office.company.books.receipts()
    found = [
        f"{claim} {fault}"
        for claim in office.claims.values()
        for fault in faults_of_claim(claim, bank.account(claim).payouts, booked[claim.number], runs[claim])
    ]
    needless = [one for one in office.questions.values() if not was_needed(one, office.absences)]
    return found + [f"{one.claim} has asked a person after the searches {one.searches}" for one in needless]


def faults_of_claim(claim: Claim, payouts: Sequence[Payout], booked: Sequence[str], run: Any) -> Iterator[str]:
    if len(payouts) != claim.is_due:
        yield f"is paid {len(payouts)} times"
    if len(booked) != claim.is_due:
        yield f"is booked {len(booked)} times"
    if not set(booked) <= {payout.receipt for payout in payouts}:
        yield "is booked with a wrong receipt"
    approver = None if claim.decision is Decision.NOT_NEEDED else "fay"
    if any((payout.cents, payout.approver) != (claim.cents, approver) for payout in payouts):
        yield f"is not paid as approved: {payouts}"
    results = booked if claim.is_due else ["expired" if claim.decision is Decision.EXPIRED else "rejected"]
    if run.get("result") not in results:
        yield f"has ended with {run.get('result') or run.get('error')}"
    if run.get("unknown_outcomes"):
        yield f"has the unknown outcomes {run['unknown_outcomes']}"


def was_needed(question: Question, absences: Sequence[tuple[datetime, datetime]]) -> bool:
    """Whether the look-up had no worker, or has been tried and has always failed or found nothing."""
    had_no_worker = any(left <= question.since <= returned for left, returned in absences)
    return had_no_worker or (bool(question.searches) and not any(question.searches))

"""The audit notices what the two controls of the ledger test do not cause."""

from datetime import UTC, datetime
from typing import Any

import pytest
from audit import faults_of_claim, was_needed
from bank import Payout
from claims import DECISIONS, Claim, Decision
from office import Question

APPROVED, REJECTED = (Claim(DECISIONS.index(one)) for one in (Decision.APPROVED, Decision.REJECTED))
PAID = Payout(APPROVED.cents, "reference", "fay", "receipt")
RIGHT = {"claim": APPROVED, "payouts": [PAID], "booked": ["receipt"], "run": {"result": "receipt"}}


@pytest.mark.parametrize(
    ("change", "fault"),
    [
        ({"payouts": []}, "is paid 0 times"),
        ({"booked": []}, "is booked 0 times"),
        ({"claim": REJECTED}, "is paid 1 times"),
        ({"booked": ["another"]}, "wrong receipt"),
        ({"payouts": [Payout(1, "reference", "fay", "receipt")]}, "not paid as approved"),
        ({"payouts": [Payout(APPROVED.cents, "reference", None, "receipt")]}, "not paid as approved"),
        ({"run": {"result": "expired"}}, "has ended with expired"),
        ({"run": {"result": "receipt", "unknown_outcomes": ["pay"]}}, "unknown outcomes"),
    ],
)
def test_a_wrong_claim_is_found(change: dict[str, Any], fault: str) -> None:
    assert not list(faults_of_claim(**RIGHT))
    assert fault in next(faults_of_claim(**RIGHT | change))


@pytest.mark.parametrize("searches", [[], [False, True]])
def test_a_needless_question_is_found(searches: list[bool]) -> None:
    first, second, third = (datetime(2027, 1, day, tzinfo=UTC) for day in (1, 2, 3))
    assert not was_needed(Question(APPROVED, third, searches), [(first, second)])
    assert was_needed(Question(APPROVED, second, searches), [(first, third)])

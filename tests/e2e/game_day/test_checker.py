"""The negative control: the checker finds each kind of fault in a day that has no other."""

from typing import Any

import pytest
from checker import findings
from ledger import Booking
from orders import Order

ORDERS = [Order("python", "capped", 1, "a"), Order("python", "capped", 2, "b"), Order("python", "undo", 3, "c")]
RUNS = {
    "a": {"status": "completed", "completed_at": "noon", "result": "first"},
    "b": {"status": "completed", "completed_at": "noon", "result": "second"},
    "c": {"status": "failed", "completed_at": "noon", "error": "sold out", "undo": {"failed": 0}},
}
BOOKINGS = [
    Booking("python-capped-1", "first", 0, 1),
    Booking("python-capped-2", "second", 2, 3),
    Booking("python-undo-3"),
    Booking("python-undo-3/refund"),
]


@pytest.mark.parametrize(
    ("run", "change", "expected"),
    [
        ("a", {"unknown_outcomes": ["pay"]}, "unknown outcomes"),
        ("a", {"completed_at": None}, "is stuck"),
        ("a", {"result": "second"}, "without its receipt"),
        ("c", {"undo": {"failed": 1}}, "not undone"),
        ("c", {"error": "timeout"}, "not undone"),
    ],
)
def test_finds_a_wrong_run(run: str, change: dict[str, Any], expected: str) -> None:
    [finding] = findings(ORDERS, RUNS | {run: RUNS[run] | change}, BOOKINGS)
    assert expected in finding


@pytest.mark.parametrize(
    ("bookings", "expected"),
    [
        ([*BOOKINGS, Booking("python-capped-1")], "has booked"),
        ([*BOOKINGS, Booking("python-capped-1/refund")], "has booked"),
        ([*BOOKINGS, Booking("python-undo-3/refund")], "has booked"),
        (BOOKINGS[:-1], "has booked"),
        ([Booking("python-capped-1", "first", 0, 3), *BOOKINGS[1:]], "overlaps"),
    ],
)
def test_finds_a_wrong_ledger(bookings: list[Booking], expected: str) -> None:
    [finding] = findings(ORDERS, RUNS, bookings)
    assert expected in finding

"""Drives the rewound runs of tests/stores/rows.tar.gz after they were stored, and checks what they have kept.

An `asking` run has booked `a` and `b` in the lost time, with other arguments, and waits with the question about `a`. A
`clean` run has found no lost row, has booked both, and waits before `c`. The `first` runs are in a snapshot, and the
`second` ones only in the journal. tests/e2e/rewinds ends them too, after it has copied that store into PostgreSQL.
"""

import sqlite3
from contextlib import closing
from pathlib import Path

from compatibility.store_payments import AGES, Desk
from kit import eventually

APPLICATION = (Path(__file__).parent / "rows/books.py").read_text()
VERSION = {"CRANE_CODE_VERSION": "v1"}
PRINTED = [f"BOOKED {age} {name} c" for age in AGES for name in ("asking", "clean")]
"""All that the worker has left to do. It searches for no rows, since each run has kept what its search has found."""


def continue_runs(desk: Desk, dump: Path) -> None:
    """Needs a worker with the application, which has loaded this dump of its database."""
    for age in AGES:
        _assume_lost_rows(desk, f"{age} asking", dump)
        for name in (f"{age} asking", f"{age} clean"):
            desk.act(name, "signals/more")
            assert desk.outcome(name) == ([f"{name} {letter}" for letter in "abc"], [])
        assert not desk.has(f"{age} clean", "outcome_asked")


def _assume_lost_rows(desk: Desk, name: str, dump: Path) -> None:
    """The first question is stored. The second is made from the stored rows, without the one that was assumed."""
    first, second = (_shown_row(dump, f"{name} {letter}") for letter in "ab")
    assert _shown_rows(desk, name, "booking.book.1") == [first, second]
    desk.assume(name, f"{name} a")
    assert _shown_rows(desk, name, "booking.book.2") == [second]
    desk.assume(name, f"{name} b")


def _shown_rows(desk: Desk, name: str, step: str) -> list[str]:
    (wait,) = eventually(lambda: [wait for wait in desk.waits(name, "outcome") if wait["step"] == step])
    return wait["outcome"]["error"].partition("repeat it: ")[2].split("; ")


def _shown_row(dump: Path, label: str) -> str:
    """How a question must show the row of a booking."""
    with closing(sqlite3.connect(":memory:")) as books:
        books.executescript(dump.read_text())
        query = "SELECT reference, created_at, result FROM crane_transactions WHERE result = ?"
        ((reference, created_at, result),) = books.execute(query, (f'"{label}"',))
    return f"{reference} at {created_at}, result {result}"

"""Transactions in each mode that this version of sqlite3 has. sdks/tests/transactions has all other tests."""

import sqlite3
import sys
from contextlib import closing, nullcontext
from pathlib import Path
from typing import Any

import pytest

import crane

MODES: list[dict[str, Any]] = [{}, {"isolation_level": None}]
if sys.version_info >= (3, 12):
    MODES.extend([{"autocommit": True}, {"autocommit": False}])


@pytest.mark.interpreter
@pytest.mark.parametrize("mode", MODES, ids=str)
def test_commits_or_rolls_back_on_a_connection_that_is_lent_again(tmp_path: Path, mode: dict[str, Any]) -> None:
    connection = sqlite3.Connection(tmp_path / "app.db", check_same_thread=False, **mode)

    @crane.transaction(lambda: nullcontext(connection))
    def book(db: sqlite3.Connection, claim: str) -> None:
        db.execute("INSERT INTO bookings VALUES (?)", [claim])
        if claim == "yacht":
            db.execute("COMMIT")

    worker = crane.Worker()

    @worker.workflow
    def flow() -> None:
        book("taxi")
        with pytest.raises(crane.Permanent, match="must not be ended"):
            book("yacht")
        book("hotel")

    with closing(connection), closing(sqlite3.connect(tmp_path / "app.db")) as reader, crane.testing.server(worker):
        reader.execute("CREATE TABLE bookings (claim text)")
        flow.run()
        assert reader.execute("SELECT claim FROM bookings").fetchall() == [("taxi",), ("hotel",)]

"""A write with sqlite3 beside a transaction, which only `sys.monitoring` sees. sdks/tests/transactions has the rest."""

import sqlite3
import sys
from contextlib import closing
from pathlib import Path

import pytest

import crane


@pytest.mark.filterwarnings("ignore::crane.ReplayWarning")
def test_only_a_write_through_another_connection_warns(tmp_path: Path) -> None:
    other = sqlite3.connect(tmp_path / "other.db", check_same_thread=False, isolation_level=None)
    worker = crane.Worker()

    def act(db: sqlite3.Connection, way: str) -> None:
        db.execute("CREATE TABLE IF NOT EXISTS bookings (claim text)")
        if way == "cursor":
            db.cursor().executemany("INSERT INTO bookings VALUES (?)", [["taxi"]])
        else:
            db.execute("SELECT * FROM bookings" if way == "read" else "INSERT INTO bookings VALUES ('taxi')")

    @crane.transaction(lambda: sqlite3.connect(tmp_path / "app.db"))
    def book(db: sqlite3.Connection, way: str) -> None:
        act(db if way == "own" else other, way)

    @crane.step
    def note(way: str) -> None:
        act(other, way)

    @worker.workflow
    def flow(way: str) -> None:
        note(way)
        book(way)

    def warnings(way: str) -> list[str]:
        (run := flow.start(way)).result()
        return [one.kind for one in run.get().warnings or () if f"{__file__}:" in one.message]

    with closing(other), crane.testing.server(worker):
        seen = ["write_beside_transaction"] if sys.version_info >= (3, 12) else []
        assert [warnings(way) for way in ("connection", "cursor", "read", "own")] == [seen, seen, [], []]

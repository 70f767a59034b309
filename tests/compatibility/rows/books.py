"""The workflow of tests/stores/rows.tar.gz. Do not edit it: the open runs replay this.

A run knows a table in SQLite by the path of its file, which differs in each test. So the database is in memory, and is
kept in `books.sql` between two workers. Each booking and each search for lost rows is printed.
"""

import os
import sqlite3
from pathlib import Path

import crane

DUMP = Path("books.sql")


def print_search(statement: str) -> None:
    if "WHERE run_id" in statement:
        os.write(1, b"SEARCHED\n")


def connect() -> sqlite3.Connection:
    connection = sqlite3.connect("file:books?mode=memory&cache=shared", uri=True)
    connection.set_trace_callback(print_search)
    return connection


@crane.transaction(connect)
def book(db: sqlite3.Connection, label: str, nonce: str) -> str:
    db.execute("INSERT INTO bookings VALUES (?)", (label,))
    os.write(1, f"BOOKED {label}\n".encode())
    return label


@crane.workflow(lease="3s")
def booking(ctx: crane.sync.Flow, name: str) -> list[str]:
    ctx.signal("go")
    early = [book(f"{name} {letter}", str(ctx.uuid())) for letter in "ab"]
    ctx.signal("more")
    return [*early, book(f"{name} c", "")]


books = connect()
books.executescript(DUMP.read_text() if DUMP.exists() else "CREATE TABLE bookings (label text)")
try:
    crane.serve()
finally:
    DUMP.write_text("\n".join(books.iterdump()))

"""The table `crane_transactions`, and the blocks of the manual's page as they are printed."""

import os
import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path

import pytest

from harness import BUILD
from transactions.office import BOOK, Office, printed

on_postgres = pytest.mark.parametrize("dialect", ["postgresql"])

COLUMNS = {
    "sqlite": "PRAGMA table_info(crane_transactions)",
    "postgresql": """SELECT column_name, data_type, is_nullable, column_default FROM information_schema.columns
        WHERE table_schema = current_schema AND table_name = 'crane_transactions' ORDER BY ordinal_position""",
}


def test_six_first_uses_at_once_create_the_table_of_the_migration(office: Office) -> None:
    office.everywhere("DROP TABLE crane_transactions")
    office.everywhere(printed("CREATE TABLE"))
    migrated = office.sql(office.libraries[0], COLUMNS[office.dialect])
    office.everywhere("DROP TABLE crane_transactions")
    is_postgres = office.dialect == "postgresql"
    with office.holding(int.from_bytes(b"crane", "big")) if is_postgres else nullcontext():
        six = [office.book(BOOK) for _ in range(6)]
        if is_postgres:
            office.await_locks("advisory", 6)
    assert [(runs.author(), runs.written()) for runs in six] == [(1, (1, 1))] * 6
    assert six[0].sql(COLUMNS[office.dialect]) == migrated


@pytest.mark.short_with(dialect=["sqlite"])
def test_the_table_is_created_in_a_transaction_of_its_own(office: Office) -> None:
    office.everywhere("DROP TABLE crane_transactions")
    runs = office.book(BOOK, "raise")
    assert (runs.failure("no such claim"), runs.written()) == (("transient", 1), (0, 0))


@on_postgres
def test_a_role_that_may_not_create_tables_needs_only_the_migration(office: Office) -> None:
    office.everywhere("DROP TABLE crane_transactions; REVOKE CREATE ON SCHEMA {} FROM {}")
    try:
        runs = office.book(BOOK)
        runs.failure("add the migration")
        office.everywhere(printed("CREATE TABLE") + "GRANT SELECT, INSERT, UPDATE ON crane_transactions TO {}")
        runs.retry()
        assert (runs.author(), runs.written()) == (2, (1, 1))
    finally:
        office.everywhere("GRANT CREATE ON SCHEMA {} TO {}")


@pytest.mark.short_with(dialect=["sqlite"])
def test_the_statements_prune_old_rows_and_erase_a_tenant(office: Office) -> None:
    three = [office.book(BOOK, request={"labels": {"customer": name}}) for name in ("old", "acme", "other")]
    assert [runs.author() for runs in three] == [1, 1, 1]
    is_sqlite = office.dialect == "sqlite"
    for runs, days in ((three[0], 91), (three[2], 89)):
        earlier = f"datetime(created_at, '-{days} days')" if is_sqlite else f"created_at - interval '{days} days'"
        runs.sql(f"UPDATE crane_transactions SET created_at = {earlier} WHERE run_id = 'RUN'")
    office.everywhere(printed("-- SQLite" if is_sqlite else "-- PostgreSQL"))
    assert [runs.written()[1] for runs in three] == [0, 1, 1]
    office.everywhere(printed("WHERE tenant"))
    assert [runs.written()[1] for runs in three] == [0, 0, 1]


@on_postgres
def test_the_example_books_a_claim(office: Office, tmp_path: Path) -> None:
    library, is_python = office.libraries[0], office.language == "python"
    program, name = (sys.executable, "example.py") if is_python else ("node", "example.mts")
    (tmp_path / name).write_text(printed("create_engine" if is_python else "pg.Pool"))
    (tmp_path / "node_modules").symlink_to(BUILD / "installed/node_modules")
    variables = os.environ | {"DATABASE_URL": office.postgres.url.replace("crane@", f"{library}@")}
    output = subprocess.check_output([program, name], cwd=tmp_path, env=variables, text=True)
    [(booking,)] = office.sql(library, "SELECT id FROM bookings WHERE claim = 'taxi'")
    assert output == f"booking {booking}\n"


@pytest.mark.long
def test_typescript_infers_the_types_of_the_examples(tmp_path: Path) -> None:
    mistakes = "// @ts-expect-error\nbook(7)\n// @ts-expect-error\ntransaction('a', pool, (db) => db.nothing)\n"
    (tmp_path / "example.mts").write_text(printed("pg.Pool") + printed("node:sqlite") + mistakes)
    (tmp_path / "node_modules").symlink_to(BUILD / "installed/node_modules")
    options = "--strict --noEmit --skipLibCheck --module nodenext --target es2022".split()
    subprocess.run(["tsc", *options, "example.mts"], cwd=tmp_path, check=True)

"""The statements on `crane_transactions`, the table in the application's database that has a row for each call."""

import math
from collections.abc import Sequence
from typing import Any, Protocol

from .._errors import OutcomeUnknown, Transient

_LONGEST_MS = 2**31 - 1
_CREATE = """CREATE TABLE IF NOT EXISTS crane_transactions (
    reference text PRIMARY KEY,
    run_id text NOT NULL,
    tenant text,
    created_at timestamp with time zone NOT NULL DEFAULT CURRENT_TIMESTAMP,
    result text
)"""
# The limits travel with another statement, to save a round trip. A stricter one of the application stays.
_LIMITS = """(SELECT count(set_config(name, least(
        nullif(extract(epoch FROM current_setting(name)::interval) * 1000, 0), CAST(:ms AS int))::int::text, true))
    FROM unnest(ARRAY['lock_timeout', 'statement_timeout', 'idle_in_transaction_session_timeout']) name) > 0"""
_INSERT = "INSERT INTO crane_transactions (reference, run_id, tenant) SELECT :reference, :run_id, :tenant"
# The shared lock excludes nobody. It only lets `_EVICT` find the session.
_CLAIM = f"""{_INSERT} WHERE {_LIMITS} AND pg_try_advisory_xact_lock_shared(CAST(:lock AS bigint)) IS NOT NULL
    ON CONFLICT (reference) DO NOTHING RETURNING txid_current()"""
_STORE = "UPDATE crane_transactions SET result = :result WHERE reference = :reference AND result IS NULL"
_EVICT = """SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_stat_activity USING (pid)
    WHERE locktype = 'advisory' AND (classid::bigint << 32 | objid::bigint) = CAST(:lock AS bigint)
    AND datname = current_database() AND wait_event_type = 'Client'
    AND xact_start < now() - CAST(:ms AS int) * interval '1 millisecond'"""
_CREATION_LOCK = int.from_bytes(b"crane", "big")


class Sql(Protocol):
    """An open transaction in PostgreSQL or SQLite."""

    is_sqlite: bool

    async def query(self, statement: str, **values: object) -> Sequence[Sequence[Any]]:
        """The rows of a statement whose parameters are written as `:name`."""
        ...


class Row:
    """The row of one call, which `what` names."""

    def __init__(self, what: str, reference: str, run_id: str, tenant: str | None, timeout: float) -> None:
        self.what = what
        self.reference = reference
        self._columns = {"reference": reference, "run_id": run_id, "tenant": tenant}
        self._ms = math.ceil(min(timeout * 1000, _LONGEST_MS))
        self._lock = int(reference[:15], 16)
        self._transaction_id = 0

    async def claim(self, sql: Sql) -> bool:
        """Inserts the row, unless it exists. Unlike a SELECT, this waits for a commit that is under way."""
        if sql.is_sqlite:
            rows = await sql.query(f"{_INSERT} WHERE true ON CONFLICT DO NOTHING RETURNING 1", **self._columns)
            # SQLite's transactions have no ids, but a savepoint ends with its transaction.
            await sql.query("SAVEPOINT crane_transaction")
        elif rows := await sql.query(_CLAIM, **self._columns, ms=self._ms, lock=self._lock):
            self._transaction_id = rows[0][0]
        return bool(rows)

    async def read(self, sql: Sql) -> str | None:
        """The result in the row that `claim` has met."""
        statement = "SELECT result FROM crane_transactions WHERE reference = :reference"
        if rows := await sql.query(statement, reference=self.reference):
            return rows[0][0]
        raise Transient(f"{self.what} cannot read its row in crane_transactions; check the policies of that table")

    async def store(self, sql: Sql, result: str | None) -> None:
        """Updates the row. Raises `OutcomeUnknown` unless this is still the transaction that has inserted it."""
        values = {"reference": self.reference, "result": result}
        if sql.is_sqlite:
            is_own = await _release_savepoint(sql) and await sql.query(f"{_STORE} RETURNING 1", **values)
        else:
            statement = f"{_STORE} AND txid_current() = CAST(:id AS bigint) RETURNING 1"
            is_own = await sql.query(statement, **values, id=self._transaction_id)
        if not is_own:
            raise self.ended_early()

    async def check_open(self, sql: Sql) -> None:
        """Follows an error of the function. Another try is safe only if it has not ended the transaction before."""
        try:
            await self.store(sql, None)
        except OutcomeUnknown:
            raise
        except Exception:
            pass

    def ended_early(self) -> OutcomeUnknown:
        """The error for a row that is gone, or committed without a result."""
        return OutcomeUnknown(
            f"{self.what} was ended inside its function, so a part of its writes may be committed; check them and the "
            f"row {self.reference} of crane_transactions, and remove COMMIT and ROLLBACK from the function"
        )

    async def evict(self, sql: Sql) -> None:
        """Ends the session of a worker that froze in the middle of a statement, where no limit on idle time applies."""
        if not sql.is_sqlite:
            await sql.query(_EVICT, lock=self._lock, ms=self._ms)

    async def create_table(self, sql: Sql) -> None:
        """Creates the table. Without the lock, simultaneous statements fail despite their IF NOT EXISTS."""
        if not sql.is_sqlite:
            await sql.query(f"SELECT pg_advisory_xact_lock({_CREATION_LOCK}) WHERE {_LIMITS}", ms=self._ms)
        try:
            await sql.query(_CREATE)
        except Exception as error:
            advice = "add the migration that the manual's page on transactions prints"
            raise Transient(f"{self.what} cannot create the table crane_transactions; {advice}") from error


def is_conflict(error: BaseException) -> bool:
    """Whether the database has refused a transaction only because of another one."""
    return _is_any(error, ("40001", "40P01"), "database is locked")


def is_missing_table(error: BaseException) -> bool:
    """Whether a statement has failed for lack of its table."""
    return _is_any(error, ("42P01",), "no such table")


async def _release_savepoint(sql: Sql) -> bool:
    try:
        await sql.query("RELEASE crane_transaction")
    except Exception as error:
        if not _is_any(error, (), "no such savepoint"):
            raise
        return False
    return True


def _is_any(error: BaseException | None, states: tuple[str, ...], sqlite_text: str) -> bool:
    """Libraries wrap the driver's error in a few of their own. Those of SQLite differ only by their text."""
    seen: set[int] = set()
    while error and id(error) not in seen:
        seen.add(id(error))
        if type(error).__module__ == "sqlite3":
            return str(error).startswith(sqlite_text)
        if state := getattr(error, "sqlstate", None) or getattr(error, "pgcode", None):
            return state in states
        error = error.__cause__
    return False

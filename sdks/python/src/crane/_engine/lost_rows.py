"""Keeps a transaction of a rewound run from writing again what it has committed under another reference.

The start of such a transaction says which tables were searched, and how many *lost rows* each has: rows of the run that
belong to none of its calls. Unless its own table is known to have none, a transaction that has found no row of its own
stops before its function. The node then asks a person, or starts it again.
"""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from . import assumptions, running_steps
from .outbox import STOPPED
from .scope import Abandoned, Scope
from .transaction_table import Sql

if TYPE_CHECKING:
    from .attempt import Attempt

# All workers must get the same answer, whatever their URLs are. A restart of PostgreSQL only costs another search.
_TABLE = """SELECT concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), current_database(),
    CAST(CAST('crane_transactions' AS regclass) AS oid))"""
_SQLITE_TABLE = "SELECT file FROM pragma_database_list WHERE name = 'main'"
# A result is left out and not cut, since the node could not recognize a part of a secret.
_ROWS = """SELECT reference, CAST(created_at AS text), CASE WHEN length(result) <= 500 THEN result END
    FROM crane_transactions WHERE run_id = :run_id ORDER BY crane_transactions.created_at"""
_RESULT_CHARACTERS = 100_000
_VALIDATED = '{"$validated":'


@dataclass
class _Search:
    """The search of one table, for which the function's other transactions wait."""

    stopped: set[str]
    """The calls that have been stopped since it began. If one comes again, the node has not got the rows."""
    is_running: bool = True


_searches: "WeakKeyDictionary[Attempt, dict[str, _Search]]" = WeakKeyDictionary()


async def check(scope: Scope, sql: Sql) -> None:
    """Follows the insert of a new row. Ends the attempt and raises `Abandoned` if the function must not run yet."""
    attempt, call = scope.attempt, scope.call
    counts: dict[str, int] | None = scope.facts.get("lost_rows")
    if counts is None or not call or not attempt.has_drops:
        return
    ((name,),) = await sql.query(_SQLITE_TABLE if sql.is_sqlite else _TABLE)
    table = hashlib.sha256(name.encode()).hexdigest()
    if counts.get(table) == 0:
        return
    missing: dict[str, Any] = {"table": table}
    search = None if table in counts else _take_search(scope, table)
    try:
        if search:
            rows = await sql.query(_ROWS, run_id=attempt.task["run_id"])
            missing["rows"] = _reported([row for row in rows if row[0] != scope.reference])
        with attempt.host.lock:
            if not scope.is_closed:
                assumptions.name_type(attempt, call)
                running_steps.finish(attempt, scope, STOPPED | {"missing_row": missing})
    finally:
        if search:
            search.is_running = False
    raise Abandoned


def _take_search(scope: Scope, table: str) -> _Search | None:
    """A new search, unless the node is about to get the rows from another call."""
    with scope.attempt.host.lock:
        searches = _searches.setdefault(scope.attempt, {})
        if (other := searches.get(table)) and (other.is_running or scope.id not in other.stopped):
            other.stopped.add(scope.id)
            return None
        searches[table] = search = _Search({scope.id})
        return search


def _reported(rows: Sequence[Sequence[Any]]) -> list[dict[str, str]]:
    """The rows as an entry has them. The newest get their results first, since those are the ones that may be lost."""
    reported: list[dict[str, str]] = []
    room = _RESULT_CHARACTERS
    for reference, created_at, result in reversed(rows):
        reported.append({"reference": reference, "created_at": created_at})
        if result is not None and (room := room - len(result)) >= 0:
            reported[-1]["result"] = result[len(_VALIDATED) : -1] if result.startswith(_VALIDATED) else result
    return reported[::-1]

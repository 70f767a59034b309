"""The hooks in SQLAlchemy, Django and psycopg, which notice a query between the steps of a workflow."""

import sys
from typing import Any

from .._engine import reads
from .._model_proxy.unrecorded_io import outside_of_steps
from .._support import frames

_BETWEEN = (frames.PACKAGE, "flask_sqlalchemy", "pandas", "sqlalchemy", "sqlmodel")


def on_query(is_embedded: bool = False) -> None:
    """Warns of a query. Frameworks keep their own memory in an embedded database, so there only the user's count."""
    if not (scope := outside_of_steps()):
        return
    stack = [*frames.outward(frames.caller(1))]
    # Async SQLAlchemy works in a greenlet, whose parent has the caller.
    if (greenlet := sys.modules.get("greenlet")) and (parent := greenlet.getcurrent().parent):
        stack += frames.outward(parent.gr_frame)
    callers = [one for one in stack if frames.owner_of(one) != "python" and frames.package_of(one) not in _BETWEEN]
    if not is_embedded or not callers or frames.runs_users_code(callers[0]):
        reads.report(scope, reads.QUERY, stack)


def listen_to_sqlalchemy(sqlalchemy: Any) -> None:
    """Listens to all engines for good. Removing a listener would fail a query that another thread is making."""
    listener = (sqlalchemy.engine.Engine, "before_cursor_execute", _on_statement)
    if not sqlalchemy.event.contains(*listener):
        sqlalchemy.event.listen(*listener)


def _on_statement(connection: Any, *_: object) -> None:
    on_query(connection.dialect.name == "sqlite")

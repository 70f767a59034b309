"""Turns a library's error for a mistake in a transaction's function into advice, and spares it further attempts."""

import sys
from collections.abc import Generator
from contextlib import contextmanager
from typing import Any

from .._errors import Permanent


@contextmanager
def without_begin(session: Any, what: str) -> Generator[None, None, None]:
    """Explains why a session of SQLAlchemy has refused `begin()`, unless the function catches that."""
    begin, refusals = session.begin, list[Exception]()

    def noted(nested: bool = False) -> Any:
        try:
            return begin(nested=nested)
        except sys.modules["sqlalchemy.exc"].InvalidRequestError as error:
            if not nested:
                refusals.append(error)
            raise

    session.begin = noted
    try:
        yield
    except Exception as error:
        if error not in refusals:
            raise
        advice = "remove `db.begin()` from its function, or use `db.begin_nested()` for a savepoint"
        raise Permanent(f"{what} has begun already; {advice}") from error
    finally:
        del session.begin


@contextmanager
def without_rollback_mark(connection: Any, what: str) -> Generator[None, None, None]:
    """Fails a function that leaves Django's `set_rollback(True)` in effect, unless it raises an error of its own."""
    set_rollback, depth, is_marked = connection.set_rollback, len(connection.savepoint_ids), False

    def noted(rollback: bool) -> None:
        nonlocal is_marked
        set_rollback(rollback)
        # A block with a savepoint clears the mark at its end.
        is_marked = rollback and not any(connection.savepoint_ids[depth:])

    def check() -> None:
        if is_marked:
            advice = "raise an error in its place, or put it into an inner `atomic` block, which is rolled back alone"
            raise Permanent(f"{what} is rolled back, since its function has called set_rollback(True); {advice}")

    connection.set_rollback = noted
    try:
        yield
    except sys.modules["django.db.transaction"].TransactionManagementError:
        check()
        raise
    else:
        check()
    finally:
        del connection.set_rollback

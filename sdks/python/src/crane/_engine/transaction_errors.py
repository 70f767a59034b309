"""What the errors of drivers, pools and ORMs mean for a transaction."""

from collections.abc import Iterator
from enum import Enum, auto

# With these, a server or a proxy may also answer a commit that has taken effect.
_UNCLEAR_STATES = ("08", "25", "40003", "53", "57", "58", "F0", "XX")
# libpq reports no SQLSTATE while it connects. The last ones are those of poolers.
_CROWDED_TEXTS = (
    "too many clients",
    "too many connections",
    "remaining connection slots",
    "no more connections allowed",
    "max client connections reached",
    "query_wait_timeout",
    "connection pool exhausted",
)
_POOL_ERRORS = {("sqlalchemy", "TimeoutError"), ("psycopg_pool", "PoolTimeout"), ("psycopg_pool", "TooManyRequests")}


class Commit(Enum):
    """How far a commit has come."""

    UNSENT = auto()
    SENT = auto()
    CONFIRMED = auto()


class CommitFailure(Enum):
    """What an error at the end of a transaction means."""

    REFUSED = auto()
    """The transaction is certainly rolled back."""
    LOST = auto()
    """Only the call's row can tell whether it has committed."""
    HOOK = auto()
    """It has committed, and code that ran afterwards has raised."""

    @classmethod
    def of(cls, error: BaseException, commit: Commit) -> "CommitFailure":
        """The progress counts first, since a hook can raise any error, also one of the database."""
        if commit is Commit.CONFIRMED:
            return cls.HOOK
        return cls.REFUSED if commit is Commit.UNSENT or _is_refusal(error) else cls.LOST


def is_conflict(error: BaseException) -> bool:
    """Whether the database has refused a transaction only because of another one."""
    return _is_any(error, ("40001", "40P01"), "database is locked")


def is_missing_table(error: BaseException) -> bool:
    """Whether a statement has failed for lack of its table."""
    return _is_any(error, ("42P01",), "no such table")


def is_missing_savepoint(error: BaseException) -> bool:
    """Whether SQLite does not know a savepoint."""
    return _is_any(error, (), "no such savepoint")


def is_denied(error: BaseException) -> bool:
    """Whether the current role of PostgreSQL lacks a privilege."""
    return _is_any(error, ("42501",))


def is_aborted(error: BaseException) -> bool:
    """Whether PostgreSQL has ignored a statement, because an earlier one has failed."""
    return _is_any(error, ("25P02",))


def is_crowded(error: BaseException) -> bool:
    """Whether the database or a pool has no free connection."""
    return _is_any(error, ("53300",)) or any(
        (type(one).__module__.partition(".")[0], type(one).__name__) in _POOL_ERRORS
        or any(text in str(one).lower() for text in _CROWDED_TEXTS)
        for one in _causes(error)
    )


def _is_refusal(error: BaseException) -> bool:
    for one in _causes(error):
        if type(one).__module__ == "sqlite3":
            return type(one).__name__ == "IntegrityError" or is_conflict(one)
        if state := _state(one):
            return not state.startswith(_UNCLEAR_STATES)
    return False


def _is_any(error: BaseException, states: tuple[str, ...], *sqlite_texts: str) -> bool:
    """The errors of SQLite differ only by their text."""
    for one in _causes(error):
        if type(one).__module__ == "sqlite3":
            return str(one).startswith(sqlite_texts)
        if state := _state(one):
            return state in states
    return False


def _state(error: BaseException) -> str | None:
    return getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)


def _causes(error: BaseException | None) -> Iterator[BaseException]:
    """Libraries wrap the driver's error in a few of their own."""
    seen: set[int] = set()
    while error and id(error) not in seen:
        seen.add(id(error))
        yield error
        error = error.__cause__

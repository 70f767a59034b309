"""One transaction through SQLAlchemy, Django, psycopg or sqlite3. Only a library that the program uses is imported."""

import asyncio
import contextvars
import inspect
import re
import socket
import sys
from collections.abc import Awaitable, Callable, Generator, Sequence
from contextlib import AbstractContextManager, AsyncExitStack, ExitStack, closing, contextmanager, nullcontext, suppress
from importlib import import_module
from typing import Any, NoReturn

from .._engine.transaction_errors import Commit
from .._engine.transaction_permits import Source
from .._engine.transaction_table import Habits
from .._errors import Permanent
from .transaction_guards import without_begin, without_rollback_mark

_Rows = Sequence[Sequence[Any]]

_PARAMETER = re.compile(r"(?<!:):(\w+)")
_ASYNC_SQLALCHEMY = "sqlalchemy.ext.asyncio"
_ADVICE = (
    "use an engine or a sessionmaker of SQLAlchemy, the alias of a database of Django, `pool.connection` of a pool of "
    "psycopg 3, or a function that returns a new connection of psycopg 3 or sqlite3"
)

_enclosing = contextvars.ContextVar["Connection | None"]("crane_transaction", default=None)


class Database:
    """What `@crane.transaction` was given, for the function that `what` names."""

    def __init__(self, given: Any, what: str, is_async: bool, max_connections: int | None) -> None:
        self.what = what
        self.source = Source(what, max_connections)
        self.habits = Habits()
        self.is_async = is_async
        self.alias: str | None = None
        """Set for Django."""
        if _is(given, "sqlalchemy", "Engine"):
            given = import_module("sqlalchemy.orm").sessionmaker(given)
        elif _is(given, _ASYNC_SQLALCHEMY, "AsyncEngine"):
            given = sys.modules[_ASYNC_SQLALCHEMY].async_sessionmaker(given)
        elif _is(given, "django.utils.connection", "ConnectionProxy"):
            given = "default"
        elif _is(given, "django.db.backends.base.base", "BaseDatabaseWrapper"):
            given = given.alias
        self.make: Callable[[], Any] = given
        if isinstance(given, str):
            # The message leaves it out, since it may have a password.
            if "://" in given or "=" in given:
                raise TypeError(f"the database of {what} is a connection string; {_ADVICE}")
            self.alias = given
        elif not callable(given) or _is(given, "sqlite3", "Connection"):
            raise TypeError(f"invalid database of {what}, of the type {type(given).__name__}; {_ADVICE}")
        if self.alias is not None or _is(given, "sqlalchemy.orm", "sessionmaker"):
            self.check_kind(False, TypeError)
        elif _is(given, _ASYNC_SQLALCHEMY, "async_sessionmaker"):
            self.check_kind(True, TypeError)

    def check_kind(self, is_async: bool, error: type[Exception] = Permanent) -> None:
        """Raises unless the function is async exactly if its database is."""
        if is_async != self.is_async:
            kind, keyword = ("async", "async def") if is_async else ("not async", "def")
            raise error(f"the database of {self.what} is {kind}; define the function with `{keyword}`")

    def check_caller(self) -> None:
        """Raises if the calling code is inside a transaction, other than that of Django's `TestCase`."""
        self.check_idle(not ((outer := _enclosing.get()) and outer.is_open))
        if self.alias is not None:
            blocks = import_module("django.db").connections[self.alias].atomic_blocks
            self.check_idle(all(getattr(block, "_from_testcase", False) for block in blocks))

    __call__ = check_caller

    def check_idle(self, is_idle: bool) -> None:
        """Raises for a connection that is in a transaction already."""
        if not is_idle:
            raise Permanent(f"{self.what} begins inside an open transaction, but needs its own; end that one first")


class Connection:
    """One transaction. It commits at the end of its block, unless that raises."""

    _handle: Any
    """What the user's function gets."""
    _execute: Callable[[str, dict[str, object]], Awaitable[_Rows]]
    _guard: Callable[[], AbstractContextManager[None]]
    """Keeps the function from ending the transaction."""

    def __init__(self, database: Database) -> None:
        self.is_sqlite = False
        self.is_open = False
        self.driver: object = None
        self.has_called = False
        self.commit = Commit.UNSENT
        self._database = database
        self._pool: Any = None
        """The pool that it is asking for a connection."""
        self._is_discarded = False
        self._follows_commit = False
        """Whether it is told when the library sends the commit."""
        self._stack = AsyncExitStack()
        self._cleanup = self._stack.enter_context(ExitStack())
        """What is undone last."""
        self._library_guard: Callable[[], AbstractContextManager[None]] = nullcontext
        """Explains a mistake that is special to one library."""
        self._flush: Callable[[], Any] = lambda: None
        self._interrupt: Callable[[], object] = lambda: None
        self._socket: socket.socket | None = None
        self._has_refused = False

    async def __aenter__(self) -> "Connection":
        self.is_open = True
        try:
            await self._begin()
        except BaseException as error:
            await self.__aexit__(type(error), error, error.__traceback__)
            raise
        return self

    async def __aexit__(self, kind: Any, error: BaseException | None, traceback: Any, /) -> None:
        self._pool = None
        if error is None and self._is_discarded:
            kind, error = _Discarded, _Discarded()
        if error is None and not self._follows_commit:
            self.commit = Commit.SENT
        try:
            await self._stack.__aexit__(kind, error, traceback)
        except Exception:
            # A rollback that fails must not hide its reason.
            if error is None:
                raise
        finally:
            self.is_open = False
            if self._socket:
                self._socket.close()

    def is_queued(self) -> bool:
        """Whether it waits for a pool that has lent all its connections. Any thread may ask."""
        pool = self._pool
        if _is(pool, "sqlalchemy", "QueuePool"):
            return 0 <= getattr(pool, "_max_overflow", -1) <= pool.overflow() and not pool.checkedin()
        return _is(pool, "psycopg_pool.base", "BasePool") and bool(pool.get_stats().get("requests_waiting"))

    def discard(self) -> None:
        """Has it rolled back at the end of its block, so that no hook of the application runs."""
        self._is_discarded = True

    async def query(self, statement: str, **values: object) -> _Rows:
        """The rows of a statement whose parameters are written as `:name`."""
        return await self._execute(statement, values)

    async def call(self, function: Callable[[Any], Any]) -> Any:
        """Calls the user's function. Trying to end the transaction fails it, even if it catches that error."""
        self.has_called = True
        token = _enclosing.set(self)
        try:
            with self._guard(), self._library_guard():
                value = await self._done(function(self._handle))
        finally:
            _enclosing.reset(token)
            if self._has_refused:
                self._refuse()
        await self._done(self._flush())
        return value

    def cut(self) -> None:
        """Makes whatever waits for PostgreSQL raise. Any thread may call it, also after the block."""
        if self.is_open:
            with suppress(Exception):
                self._interrupt()

    async def _begin(self) -> None:
        database = self._database
        if database.alias is not None:
            return self._begin_django(database.alias)
        self._pool = getattr(database.make, "__self__", None)
        made = await self._done(database.make())
        # A pool lends its connection through a context manager, and takes it back itself.
        if is_lent := not hasattr(made, "commit") and (hasattr(made, "__enter__") or hasattr(made, "__aenter__")):
            # Until it is entered, the manager of a method has the method's arguments.
            self._pool = next(iter(getattr(made, "args", ())), None)
            made = await self._enter(made)
        self._handle = made
        if _is(made, "sqlalchemy.orm", "Session") or _is(made, _ASYNC_SQLALCHEMY, "AsyncSession"):
            begin, is_idle = self._begin_sqlalchemy, not made.in_transaction()
        elif _is(made, "psycopg", "BaseConnection"):
            begin, is_idle = self._begin_psycopg, made.info.transaction_status.name in ("IDLE", "UNKNOWN")
        elif _is(made, "sqlite3", "Connection"):
            # With autocommit=False it is always in a transaction, which in one from a pool is as good as new.
            is_new = getattr(made, "autocommit", None) is False and (is_lent or not made.total_changes)
            begin, is_idle = self._begin_sqlite, is_new or not made.in_transaction
        elif _is(made, "psycopg2.extensions", "connection"):
            advice = "use version 3, whose package is psycopg, or pass an engine of SQLAlchemy, which may use psycopg2"
            raise Permanent(f"the database of {database.what} has returned a connection of psycopg2; {advice}")
        else:
            database.check_kind(database.is_async or inspect.isawaitable(made))
            raise Permanent(f"the database of {database.what} has returned a {type(made).__name__}; {_ADVICE}")
        # This comes from `pool.getconn`, and closing it would not free its place in the pool.
        pool: Any = getattr(made, "_pool", None)
        if is_idle and not is_lent and _is(pool, "psycopg_pool.base", "BasePool"):
            self._stack.push_async_callback(lambda: self._done(pool.putconn(made)))
            is_lent = True
        database.check_kind(hasattr(made, "__aenter__"))
        database.check_idle(is_idle)
        if not is_lent:
            self._stack.push_async_callback(lambda: self._done(made.close()))
        await begin(made)

    async def _begin_sqlalchemy(self, session: Any) -> None:
        async def execute(statement: str, values: dict[str, object]) -> _Rows:
            result = await self._done(session.execute(sys.modules["sqlalchemy"].text(statement), values))
            return result.all() if result.returns_rows else []

        plain = getattr(session, "sync_session", session)
        bind = plain.get_bind()
        self._database.check_idle(not (_is(bind, "sqlalchemy", "Connection") and bind.in_transaction()))
        # Outside of workflows, the caller gets the function's own objects.
        plain.expire_on_commit = False
        await self._enter(session.begin())
        self._pool = getattr(bind, "pool", None)
        connection = await self._done(session.connection())
        connection = getattr(connection, "sync_connection", connection)
        driver = connection.connection.driver_connection
        self._attach(connection.dialect.name, driver)
        if getattr(connection.connection.dbapi_connection, "autocommit", None) is True:
            raise Permanent(f"the engine of {self._database.what} commits each statement; use one without AUTOCOMMIT")
        self._execute, self._flush = execute, session.flush
        self._guard = lambda: self._without_ends(plain, connection)
        self._library_guard = lambda: without_begin(plain, self._database.what)
        if not plain.twophase and hasattr(connection, "_commit_impl"):
            self._follow_commit(connection)
        if self.is_sqlite and not driver.in_transaction:
            await self.query("BEGIN IMMEDIATE")

    def _follow_commit(self, connection: Any) -> None:
        """SQLAlchemy has no event that comes after the commit and before all of the application's listeners."""
        commit = connection._commit_impl

        def followed() -> None:
            self.commit = Commit.SENT
            commit()
            self._confirm()

        connection._commit_impl, self._follows_commit = followed, True
        self._cleanup.callback(delattr, connection, "_commit_impl")

    def _confirm(self, kind: object = None, *_: object) -> None:
        if kind is None and self.commit is Commit.SENT:
            self.commit = Commit.CONFIRMED

    def _begin_django(self, alias: str) -> None:
        self._handle = connection = import_module("django.db").connections[alias]
        self._database.check_caller()
        self._pool = getattr(connection, "pool", None)
        self._database.check_idle(connection.in_atomic_block or connection.get_autocommit())
        self._stack.callback(_close_if_broken, connection)
        self._attach(connection.vendor, connection.connection)
        self._stack.enter_context(import_module("django.db.transaction").atomic(alias))
        # This is the first hook. Inside a `TestCase` there is no commit, and tests count the hooks.
        if len(connection.atomic_blocks) == 1:
            connection.on_commit(self._confirm)
        self._use_cursors(connection.cursor)
        self._library_guard = lambda: without_rollback_mark(connection, self._database.what)

    async def _begin_psycopg(self, connection: Any) -> None:
        self._attach("postgresql", connection)
        self._stack.push(self._confirm)
        await self._enter(connection.transaction())
        psycopg, rows = sys.modules["psycopg"], sys.modules["psycopg.rows"].tuple_row
        # A raw cursor takes no named parameters.
        raw = tuple(getattr(psycopg, name, ()) for name in ("RawCursor", "AsyncRawCursor"))
        if isinstance(factory := connection.cursor_factory, type) and issubclass(factory, raw):
            plain = psycopg.AsyncCursor if self._database.is_async else psycopg.Cursor
            self._use_cursors(lambda: plain(connection, row_factory=rows))
        else:
            self._use_cursors(lambda: connection.cursor(row_factory=rows))

    async def _begin_sqlite(self, connection: Any) -> None:
        async def execute(statement: str, values: dict[str, object]) -> _Rows:
            with closing(connection.cursor()) as cursor:
                cursor.row_factory = None
                return cursor.execute(statement, values).fetchall()

        def end(kind: object, *_: object) -> None:
            if getattr(connection, "autocommit", None) is True:
                try:
                    connection.execute("ROLLBACK" if kind else "COMMIT")
                finally:
                    # A refused commit leaves the transaction open.
                    if connection.in_transaction:
                        connection.execute("ROLLBACK")
            else:
                connection.__exit__(kind, *_)

        self._attach("sqlite", connection)
        if not connection.in_transaction:
            connection.execute("BEGIN IMMEDIATE")
        self._stack.push(self._confirm)
        self._stack.push(end)
        self._execute, self._guard = execute, self._without_sqlite_ends

    def _use_cursors(self, new_cursor: Callable[[], Any]) -> None:
        async def execute(statement: str, values: dict[str, object]) -> _Rows:
            cursor = new_cursor()
            try:
                await self._done(cursor.execute(_PARAMETER.sub(r"%(\1)s", statement), values or None))
                return await self._done(cursor.fetchall()) if cursor.description else []
            finally:
                await self._done(cursor.close())

        self._execute, self._guard = execute, lambda: self._without_ends(self._handle)

    def _attach(self, dialect: str, driver: Any) -> None:
        """Notes the dialect, and how the driver's connection can be cut."""
        self.driver, self._pool = driver, None
        if dialect not in ("postgresql", "sqlite"):
            raise Permanent(f"the database of {self._database.what} is {dialect}; use PostgreSQL or SQLite")
        self.is_sqlite = dialect == "sqlite"
        if _is(driver, "asyncpg", "Connection"):
            loop = asyncio.get_running_loop()
            self._interrupt = lambda: loop.call_soon_threadsafe(lambda: self.is_open and driver.terminate())
        elif hasattr(driver, "fileno"):
            # The driver's own descriptor may belong to another socket by then.
            self._socket = own = socket.socket(fileno=socket.dup(driver.fileno()))
            self._interrupt = lambda: own.shutdown(socket.SHUT_RDWR)

    @contextmanager
    def _without_ends(self, *owners: object) -> Generator[None, None, None]:
        with ExitStack() as stack:
            for owner in owners:
                # The second owner is the connection of a session, which SQLAlchemy itself may close.
                for name in ("commit", "rollback", "close") if owner is owners[0] else ("commit", "rollback"):
                    setattr(owner, name, self._refuse)
                    stack.callback(delattr, owner, name)
            yield

    @contextmanager
    def _without_sqlite_ends(self) -> Generator[None, None, None]:
        """The methods of sqlite3 cannot be replaced, and `with db:` and `executescript` commit without them."""
        sqlite3, is_inside = sys.modules["sqlite3"], True

        def authorize(action: int, *_: object) -> int:
            if is_inside and action == sqlite3.SQLITE_TRANSACTION:
                self._has_refused = True
                return sqlite3.SQLITE_DENY
            return sqlite3.SQLITE_OK

        self._handle.set_authorizer(authorize)
        try:
            yield
        finally:
            # Python 3.10 cannot remove an authorizer.
            is_inside = False

    def _refuse(self) -> NoReturn:
        self._has_refused = True
        raise Permanent(
            f"{self._database.what} must not be ended inside its function; remove commit(), rollback(), close() and "
            "`with db:` there, since it commits when the function returns, and rolls back when it raises"
        )

    async def _enter(self, manager: Any) -> Any:
        if hasattr(manager, "__aenter__") != hasattr(manager, "__enter__"):
            self._database.check_kind(hasattr(manager, "__aenter__"))
        enter: Any = self._stack.enter_async_context if self._database.is_async else self._stack.enter_context
        return await self._done(enter(manager))

    async def _done(self, result: Any) -> Any:
        return await result if self._database.is_async and inspect.isawaitable(result) else result


class _Discarded(Exception):
    """Makes the libraries' context managers roll back."""


def _close_if_broken(connection: Any) -> None:
    """Django would use a broken connection again until the step has ended."""
    is_broken = connection.errors_occurred or getattr(connection.connection, "closed", False)
    if is_broken and not connection.in_atomic_block:
        connection.close()


def _is(value: object, module: str, name: str) -> bool:
    return isinstance(value, getattr(sys.modules.get(module), name, ()))

"""`@crane.transaction`: a step whose writes to the application's own database happen exactly once."""

import functools
import inspect
from collections.abc import Callable, Collection
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar

from .._engine import recorded_inputs
from .._engine.options import SharedOptions, check
from .._engine.scope import current
from .._engine.transaction_undos import due_undo
from .._engine.transactions import Transaction
from .._integrations.connections import Connection, Database
from .._support.blocking import finish
from .._support.callables import Described, signature
from .step import StepFunction, decorator

if TYPE_CHECKING:
    from typing_extensions import Unpack

P = ParamSpec("P")
T = TypeVar("T")

_TIMEOUT = "1m"


class TransactionSettings(SharedOptions, total=False):
    """The settings of a transaction."""

    name: str
    """The name of the step, by default that of the function."""
    ignore: Collection[str]
    """Parameters that are neither recorded nor compared."""
    max_connections: int
    """It waits while this many transactions of the process are open in its database. Default: the environment variable
    `CRANE_MAX_CONNECTIONS`, or 8."""


def transaction(
    database: object, /, **settings: "Unpack[TransactionSettings]"
) -> Callable[[Callable[Concatenate[Any, P], T]], StepFunction[P, T]]:
    """Makes a function a step that runs in one transaction of PostgreSQL or SQLite, which commits exactly once.

    `database` is an engine or a sessionmaker of SQLAlchemy, the alias of a database of Django, or a function that
    returns a new connection of psycopg or sqlite3. The function's first parameter gets the session or the connection,
    and its callers leave that out. The default `timeout` is a minute.
    """
    check(settings, TransactionSettings, "@crane.transaction")
    if inspect.isfunction(database):
        try:
            signature(database).bind()
        except TypeError:
            raise TypeError(
                f'"{database.__name__}" takes arguments, so it is no database; write @crane.transaction(engine), or '
                "pass a function without arguments that returns a connection"
            ) from None

    def decorate(function: Callable[..., Any]) -> Any:
        described = Described(function)
        name = settings.get("name") or described.name
        own = Database(database, f'transaction "{name}"', described.is_async, settings.get("max_connections"))
        options = {"timeout": _TIMEOUT, **settings, "name": name, "transaction": own}
        options.pop("max_connections", None)
        return decorator(options)(_in_transaction(function, described, own))

    return decorate


def _in_transaction(function: Callable[..., Any], described: Described, database: Database) -> Callable[..., Any]:
    """The function without its parameter for the database, which in a method follows `self`."""
    parameters, place = list(described.parameters), int(described.is_unbound_method)
    if len(parameters) <= place or (taken := parameters.pop(place)).kind > inspect.Parameter.POSITIONAL_OR_KEYWORD:
        raise TypeError(f"{database.what} has no parameter for its session or connection; add `db` as the first one")

    def bind(*args: Any, **kwargs: Any) -> Callable[[Any], Any]:
        return lambda db: function(*args[:place], db, *args[place:], **kwargs)

    async def run_async(*args: Any, **kwargs: Any) -> Any:
        return await _run(database, functools.partial(bind, *args, **kwargs))

    def run(*args: Any, **kwargs: Any) -> Any:
        return finish(run_async(*args, **kwargs))

    wrapper: Any = functools.wraps(function)(run_async if database.is_async else run)
    wrapper.__signature__ = whole = signature(function).replace(parameters=parameters)
    hints = {one.name: one.annotation for one in parameters} | {"return": whole.return_annotation}
    wrapper.__annotations__ = {name: hint for name, hint in hints.items() if hint is not taken.empty}
    return wrapper


async def _run(database: Database, bind: Callable[[], Callable[[Any], Any]]) -> Any:
    scope = current.get()
    if scope and scope.call and scope.call.form.transaction is database and not scope.outlasts:
        assert scope.permit
        attempt = Transaction(scope.call, scope, scope.permit, database.habits, lambda: Connection(database))
        # An attempt that finds its row has its result, whatever the arguments are by now.
        scope.committed = await attempt.run(lambda db: recorded_inputs.restore(scope, bind)()(db))
        return None
    database.check_caller()
    if (undo := due_undo.get()) and undo.form.transaction is database:
        due_undo.set(None)
        return await undo.run(database.source, database.is_async, lambda: Connection(database), bind())
    async with Connection(database) as connection:
        return await connection.call(bind())

"""A worker with a transaction for each library, whose function follows a script: `app.py SETTINGS`."""

import asyncio
import inspect
import sqlite3
import time
from collections.abc import AsyncGenerator, Callable, Generator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any

import django.conf
import django.db.transaction
import psycopg
import psycopg_pool
from psycopg.rows import dict_row
from sqlalchemy import create_engine, event, text
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import sessionmaker

import crane
from workflows.apps import world

worker, port = world.worker, world.settings["port"]


def url(user: str, driver: str = "") -> str:
    return f"postgresql{driver}://{user}@127.0.0.1:{port}/postgres"


def pooled() -> Any:
    pool.open()
    return pool.connection()


SERVER = {"NAME": "postgres", "USER": "django", "HOST": "127.0.0.1", "PORT": port}
django.conf.settings.configure(
    DATABASES={
        "default": {"ENGINE": "django.db.backends.postgresql", **SERVER},
        "file": {"ENGINE": "django.db.backends.sqlite3", "NAME": "django.db"},
    }
)
django.setup()
pool = psycopg_pool.NullConnectionPool(url("pool"), open=False, kwargs={"autocommit": True})
DATABASES: dict[str, object] = {
    "sqlalchemy": create_engine(url("sqlalchemy", "+psycopg"), pool_pre_ping=True),
    "psycopg2": sessionmaker(create_engine(url("psycopg2", "+psycopg2"), pool_pre_ping=True)),
    "async_sqlalchemy": create_async_engine(url("async_sqlalchemy", "+psycopg"), pool_pre_ping=True),
    "asyncpg": async_sessionmaker(create_async_engine(url("asyncpg", "+asyncpg"), pool_pre_ping=True)),
    "django": "default",
    "psycopg": lambda: psycopg.connect(url("psycopg"), row_factory=dict_row),
    "async_psycopg": lambda: psycopg.AsyncConnection.connect(url("async_psycopg")),
    "pool": pooled,
    "sqlalchemy.db": create_engine("sqlite:///sqlalchemy.db"),
    "async_sqlalchemy.db": create_async_engine("sqlite+aiosqlite:///async_sqlalchemy.db"),
    "django.db": "file",
    "sqlite3.db": lambda: sqlite3.connect("sqlite3.db"),
}
if patience := world.settings.get("pool_seconds"):
    small = psycopg_pool.ConnectionPool(url("pool"), min_size=1, timeout=patience, open=True)
    engine = create_engine(url("sqlalchemy", "+psycopg"), pool_size=1, max_overflow=0, pool_timeout=patience)
    DATABASES |= {"pool": small.connection, "sqlalchemy": engine}


def note(word: str) -> None:
    world.write(crane.current().run_id, note=word)


def gate(name: str, sleep: Callable[[float], object]) -> Iterator[Any]:
    """Only the first attempt waits."""
    note(name)
    while crane.current().attempt == 1 and not world.is_open(crane.current().run_id, name):
        yield sleep(0.02)


def add_hook(db: Any, event_name: str, action: str) -> None:
    """Django has only hooks after the commit."""

    def hook(*_: object) -> None:
        note("hook")
        if action == "raise":
            raise ConnectionRefusedError("the mail server is down")
        if action == "refuse":
            raise crane.Permanent("the mail server refuses it")
        if action == "violate":
            raise psycopg.errors.UniqueViolation("the mail server has it already")
        if action == "call":
            other()
        else:
            list(gate("slow", time.sleep))

    if hasattr(db, "get_bind"):
        event.listen(getattr(db, "sync_session", db), event_name, hook)
    else:
        django.db.transaction.on_commit(hook, db.alias)


def catch(db: Any, statement: str) -> Any:
    async def awaited() -> None:
        with suppress(Exception):
            await execute(db, statement)

    if asyncio._get_running_loop():
        return awaited()
    with suppress(Exception):
        execute(db, statement)


def execute(db: Any, statement: str) -> Any:
    return db.execute(text(statement)) if hasattr(db, "get_bind") else db.cursor().execute(statement)


def follow(db: Any, script: list[str], sleep: Callable[[float], object]) -> Iterator[Any]:
    """Yields all that an async function has to await."""
    note("called")
    for line in script:
        if line == "wait":
            yield from gate("inside", sleep)
        elif line == "raise":
            raise ValueError("no such claim")
        elif line == "call":
            yield other()
        elif line == "nest":
            yield BOOKS["sqlite3.db"].function([])
        elif line in ("commit()", "rollback()"):
            yield getattr(db, line[:-2])()
        elif line == "hide":
            with suppress(Exception):
                getattr(db, "sync_session", db).rollback()
        elif line.startswith(("before_commit ", "after_commit ")):
            add_hook(db, *line.split())
        elif line.startswith("catch "):
            yield catch(db, line.removeprefix("catch "))
        elif line != "unwritable":
            yield execute(db, line.replace("RUN", crane.current().run_id))


def result(script: list[str]) -> Any:
    return iter([]) if "unwritable" in script else {"attempt": crane.current().attempt}


def book(db: Any, script: list[str]) -> Any:
    list(follow(db, script, time.sleep))
    return result(script)


async def book_async(db: Any, script: list[str]) -> Any:
    for one in follow(db, script, asyncio.sleep):
        if inspect.isawaitable(one):
            await one
    return result(script)


def after_commit(sleep: Callable[[float], object]) -> Iterator[Any]:
    if "raise" in crane.current().labels and crane.current().attempt == 1:
        raise ConnectionError("after the commit")
    if "undo" in crane.current().labels and ":undo" in crane.current().key:
        if crane.current().labels["undo"] == "wait":
            yield from gate("after", sleep)
        elif not world.is_open(crane.current().run_id, "mended"):
            raise crane.Permanent("after the commit")
    if "after" in crane.current().labels:
        yield from gate("after", sleep)


@contextmanager
def after() -> Generator[None, None, None]:
    try:
        yield
    finally:
        note("returned")
    list(after_commit(time.sleep))


@asynccontextmanager
async def after_async() -> AsyncGenerator[None, None]:
    try:
        yield
    finally:
        note("returned")
    for pause in after_commit(asyncio.sleep):
        await pause


@crane.step
def other() -> None:
    note("other")


@crane.step(retry=1)
async def sibling() -> None:
    await world.passage(crane.current().run_id, "sibling")
    raise ValueError("the sibling has failed")


@crane.step
def reserve(script: list[str]) -> None:
    note("reserved")


@worker.tool
def unbook() -> None:
    note("undone")


@worker.workflow(name=world.settings["flow"], lease=300)
async def flow(ctx: crane.Flow, library: str, script: list[str], options: dict[str, Any], way: str) -> Any:
    if way in ("undo", "control undo"):
        await ctx.call(reserve.options(undo=UNDOS[way][library].options(**options)), script)
        raise crane.Permanent("a later failure")
    chosen = crane.step(BOOKS[library].function, name="book") if way == "control" else BOOKS[library]
    call = ctx.call(chosen.options(undo=None if way == "no undo" else unbook, **options), script)
    output = (await asyncio.gather(call, sibling()))[0] if way == "sibling" else await call
    if way == "twice":
        await ctx.call(chosen, script)
    if way == "fail" and not world.is_open(ctx.run_id, "mended"):
        raise crane.Permanent("a later failure")
    return output


@worker.workflow(name=f"{world.settings['flow']}_turn", thread={"key": "${input.library}"}, lease=300)
async def turn(library: str, script: list[str]) -> Any:
    return await flow.options(child=True)(library, script, {"retry": 10}, "undo")


BOOKS = {
    library: crane.transaction(database, name="book")(book_async if library.startswith("async") else book)
    for library, database in DATABASES.items()
}
UNDOS = {
    "undo": {
        library: crane.transaction(database, name=f"undo_{library}")(inspect.unwrap(BOOKS[library]))
        for library, database in DATABASES.items()
    },
    "control undo": {library: crane.step(one.function, name=f"control_{library}") for library, one in BOOKS.items()},
}
worker.around_step = lambda: after_async() if asyncio._get_running_loop() else after()
world.serve()

"""A worker whose transaction acts beside its own connection, with a script for each try: `beside.py SETTINGS`."""

import asyncio
import inspect
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import asyncpg
import django.conf
import psycopg
import psycopg_pool
from django.db import connections, transaction
from psycopg import sql
from sqlalchemy import create_engine, text
from sqlalchemy.ext.asyncio import create_async_engine

import crane
import crane.sync
from crane._engine.tries import current_try
from workflows.apps import world

worker, url = world.worker, world.settings["url"]
CONFLICT = "DO $$ BEGIN RAISE EXCEPTION 'a conflict' USING errcode = '40001'; END $$"

given = psycopg.conninfo.conninfo_to_dict(url)
server = {"ENGINE": "django.db.backends.postgresql", "NAME": given.pop("dbname"), "OPTIONS": given}
django.conf.settings.configure(DATABASES={"default": server, "other": dict(server)})
django.setup()
engine = create_engine("postgresql+psycopg://", creator=lambda: psycopg.connect(url), pool_pre_ping=True)
old_engine = create_engine(url.replace("postgresql:", "postgresql+psycopg2:"))
async_engine = create_async_engine("postgresql+asyncpg://", async_creator=lambda: asyncpg.connect(url))
pool = psycopg_pool.ConnectionPool(
    url, min_size=1, max_size=9, check=psycopg_pool.ConnectionPool.check_connection, open=True
)
client, async_client, jobs = crane.sync.Client(), crane.Client(), ThreadPoolExecutor(1)


@worker.workflow
def payout(text: str) -> str:
    return text


@crane.transaction(pool.connection, max_connections=1)
def enter(db: Any) -> str:
    return "entered"


@worker.workflow
def entry() -> str:
    return enter()


@worker.workflow
def scan(page: crane.File) -> None:
    pass


@worker.workflow
async def listener(ctx: crane.Flow) -> None:
    await ctx.signal("end")


@worker.workflow(thread={"key": "${input.topic}"})
async def chat(ctx: crane.Flow, topic: str) -> None:
    await ctx.signal("end")


def in_thread(work: Callable[[], Any]) -> Any:
    results: list[Any] = []
    thread = threading.Thread(target=lambda: results.append(work()))
    thread.start()
    thread.join()
    return results[0]


def as_before(work: Callable[[], Any]) -> Any:
    """Earlier releases knew no tries."""
    token = current_try.set(None)
    try:
        return work()
    finally:
        current_try.reset(token)


def execute(db: Any, statement: Any) -> Any:
    return db.execute(text(statement)) if hasattr(db, "get_bind") else db.cursor().execute(statement)


def through(connect: Callable[[], Any], statement: Any) -> None:
    with connect() as other:
        other.execute(statement)


def copy() -> None:
    with psycopg.connect(url) as other, other.cursor().copy("COPY bookings (claim) FROM STDIN") as rows:
        rows.write_row(["taxi"])


async def through_async_engine(statement: str) -> None:
    async with async_engine.begin() as other:
        await other.execute(text(statement))


async def through_async(connecting: Any, statement: str) -> None:
    other = await connecting
    await other.execute(statement)
    await other.close()


# Each gets the transaction's connection, and the rest of its line.
ACTIONS: dict[str, Callable[[Any, str], Any]] = {
    "start": lambda _, text: payout.start(text),
    "start_async": lambda _, text: payout.start_async(text),
    "start_with_key": lambda _, key: payout.options(key=key).start("a"),
    "start_later": lambda _, delay: payout.options(delay=delay).start("a"),
    "start_with_file": lambda _, text: scan.start(client.upload(text.encode(), name="page.txt")),
    "start_as_before": lambda _, text: as_before(lambda: payout.start(text)),
    "start_in_thread": lambda _, text: in_thread(lambda: payout.start(text)),
    "start_in_job": lambda _, text: jobs.submit(payout.start, text).result(),
    "start_in_task": lambda _, text: asyncio.create_task(payout.start_async(text)),
    "run": lambda _, text: payout.run(text),
    "run_async": lambda _, text: payout.run_async(text),
    "run_entry": lambda *_: entry.run(),
    "run_entry_async": lambda *_: entry.run_async(),
    "await_entry": lambda *_: client.wait(client.submit(workflow="entry")).result,
    "run_entry_in_thread": lambda *_: in_thread(entry.run),
    "submit": lambda _, text: client.submit(workflow="payout", input={"text": text}),
    "submit_async": lambda _, text: async_client.submit(workflow="payout", input={"text": text}),
    "submit_yaml": lambda _, __: client.submit("steps:\n  - {id: nap, wait: {signal: go}}\n"),
    "run_plan": lambda _, name: client.run_plan(name),
    "fork": lambda _, run: client.fork(run),
    "get": lambda _, run: client.get(run),
    "signal": lambda _, run: listener.handle(run).signal("news"),
    "signal_async": lambda _, run: listener.handle_async(run).signal("news"),
    "client_signal": lambda _, run: client.signal(run, "news"),
    "end": lambda _, run: (client.signal(run, "end"), client.wait(run))[1],
    "cancel": lambda _, run: listener.handle(run).cancel(),
    "cancel_async": lambda _, run: listener.handle_async(run).cancel(),
    "client_cancel": lambda _, run: client.cancel(run),
    "message": lambda _, topic: chat.start(topic),
    "stop": lambda _, topic: chat.thread(topic).stop(all=True),
    "set_state": lambda _, topic: chat.thread(topic).set_state(7),
    "erase": lambda _, topic: client.wait(chat.thread(topic).erase()),
    "conflict": lambda db, _: execute(db, CONFLICT),
    "own": execute,
    "on_commit": lambda _, statement: transaction.on_commit(lambda: execute(connections["other"], statement)),
    "engine": lambda _, statement: through(engine.begin, text(statement)),
    "psycopg2": lambda _, statement: through(old_engine.begin, text(statement)),
    "async_engine": lambda _, statement: through_async_engine(statement),
    "alias": lambda _, statement: execute(connections["other"], statement),
    "psycopg": lambda _, statement: through(lambda: psycopg.connect(url), statement),
    "composed": lambda _, statement: through(pool.connection, sql.Composed([sql.SQL(statement)])),
    "copy": lambda _, __: copy(),
    "thread": lambda _, statement: in_thread(lambda: through(pool.connection, statement)),
    "async_psycopg": lambda _, statement: through_async(psycopg.AsyncConnection.connect(url), statement),
    "asyncpg": lambda _, statement: through_async(asyncpg.connect(url), statement),
}


def lines(tries: list[list[str]]) -> Iterator[tuple[str, str]]:
    """The script of this try. A file counts the tries, since a worker may be killed."""
    with (counter := Path(f"{crane.current().run_id}.tries")).open("a") as count:
        count.write(".")
    for line in tries[counter.stat().st_size - 1]:
        name, _, rest = line.partition(" ")
        if name == "hang":
            world.write(crane.current().run_id, note="hangs")
            time.sleep(300)
        if name in ("raise", "fail"):
            raise ValueError("no such claim") if name == "raise" else crane.Permanent("no such claim")
        yield name, rest


def note(name: str, rest: str, result: Any) -> None:
    world.write(crane.current().run_id, line=f"{name} {rest}", got=getattr(result, "run_id", str(result)))


def book(db: Any, tries: list[list[str]]) -> None:
    for name, rest in lines(tries):
        note(name, rest, ACTIONS[name](db, rest))


async def book_async(db: Any, tries: list[list[str]]) -> None:
    for name, rest in lines(tries):
        result = ACTIONS[name](db, rest)
        note(name, rest, await result if inspect.isawaitable(result) else result)


DATABASES: dict[str, object] = {
    "sqlalchemy": engine,
    "django": "default",
    "psycopg": pool.connection,
    "async_sqlalchemy": async_engine,
    "async_psycopg": lambda: psycopg.AsyncConnection.connect(url),
}
RETRY: Any = {"max_attempts": 3, "initial": "1ms"}
BOOKS: dict[str, Any] = {
    library: crane.transaction(database, name="book", retry=RETRY)(book_async if "async" in library else book)
    for library, database in DATABASES.items()
}
unbook = crane.transaction(engine, name="unbook", retry=RETRY)(book)


@crane.step(undo=unbook)
def reserve(tries: list[list[str]]) -> None:
    pass


@crane.step
def plain(tries: list[list[str]]) -> None:
    book(None, tries)


@worker.workflow(lease=300)
async def flow(ctx: crane.Flow, library: str, tries: list[list[str]]) -> None:
    if library == "undo":
        await ctx.call(reserve, tries)
        raise crane.Permanent("a later failure")
    if library == "twice":
        await ctx.call(BOOKS["psycopg"], tries)
    await ctx.call(plain if library == "step" else BOOKS.get(library, BOOKS["psycopg"]), tries)


world.serve()

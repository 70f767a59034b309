"""A worker whose workflow makes the bookings that its input lists: `rewound_app.py SETTINGS`."""

import asyncio
import sqlite3
from typing import Any

import django.conf
import psycopg
from sqlalchemy import Engine, create_engine, event, text
from sqlalchemy.ext.asyncio import create_async_engine

import crane
from workflows.apps import world

worker, port = world.worker, world.settings["port"]
URL = f"postgresql{{}}://books@127.0.0.1:{port}/postgres"

SERVER = {"NAME": "postgres", "USER": "books", "HOST": "127.0.0.1", "PORT": port}
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **SERVER}})
django.setup()
DATABASES: dict[str, object] = {
    "sqlalchemy": create_engine(URL.format("+psycopg")),
    "asyncpg": create_async_engine(URL.format("+asyncpg")),
    "django": "default",
    "psycopg": lambda: psycopg.connect(URL.format("")),
    "sqlalchemy.db": create_engine("sqlite:///books.db"),
    "sqlite3.db": lambda: sqlite3.connect("books.db"),
    "other.db": lambda: sqlite3.connect("other.db"),
}


@event.listens_for(Engine, "before_cursor_execute")
def note_statement(_connection: object, _cursor: object, statement: str, *_: object) -> None:
    if "WHERE run_id" in statement:
        world.write(crane.current().run_id, note="searched")
    elif "pg_postmaster_start_time" in statement or "pragma_database_list" in statement:
        world.write(crane.current().run_id, note="identified")


def insert(label: str) -> str:
    world.write(crane.current().run_id, note=label)
    return f"INSERT INTO bookings VALUES ('{crane.current().run_id}', '{label}')"


def book(db: Any, label: str, nonce: str) -> str:
    if hasattr(db, "scalar"):
        db.execute(text(insert(label)))
    else:
        db.cursor().execute(insert(label))
    return label


async def book_async(db: Any, label: str, nonce: str) -> str:
    await db.execute(text(insert(label)))
    return label


BOOKS = {
    library: crane.transaction(database, name="book", retry=1)(book_async if library == "asyncpg" else book)
    for library, database in DATABASES.items()
}


@worker.workflow(name=world.settings["flow"], lease=300)
async def flow(ctx: crane.Flow, library: str, script: list[str]) -> list[str]:
    """The bookings of one line are made at the same time. One whose label has `*` gets a new UUID as an argument."""
    results: list[str] = []
    for position, line in enumerate(script):
        if line.startswith("wait "):
            await ctx.signal(line.removeprefix("wait "))
        elif line == "child":
            return results + await flow.options(child=True)(library, script[position + 1 :])
        else:
            results += await asyncio.gather(*(make(ctx, library, label) for label in line.split()))
    return results


async def make(ctx: crane.Flow, library: str, label: str) -> str:
    chosen = BOOKS["other.db" if label.startswith("other") else library]
    return await ctx.call(chosen, label, str(ctx.uuid()) if "*" in label else "")


world.serve()

"""The application's database for the systems whose steps are transactions. Each step also inserts a row."""

from contextlib import AsyncExitStack

import kit
from sqlalchemy import text
from sqlalchemy.ext.asyncio import AsyncEngine, AsyncSession, create_async_engine

PORT = 5432
URL = f"postgresql+psycopg://crane@127.0.0.1:{PORT}/postgres"


def start_database(stack: AsyncExitStack) -> str:
    """Returns the address of a new server at `URL`."""
    postgres = stack.enter_context(kit.Postgres(durable=True, port=PORT))
    postgres.sql("CREATE TABLE bookings (id bigserial PRIMARY KEY, n int)")
    return postgres.url


def engine() -> AsyncEngine:
    """The same pool for each system."""
    return create_async_engine(URL, pool_size=32, max_overflow=0)


async def book(db: AsyncSession, n: int) -> int:
    """The work of one step."""
    return (await db.execute(text("INSERT INTO bookings (n) VALUES (:n) RETURNING n + 1"), {"n": n})).scalar_one()

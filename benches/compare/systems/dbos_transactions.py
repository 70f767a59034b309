"""DBOS on PostgreSQL, whose steps are transactions in the same server, in the process that makes the load."""

import asyncio
from contextlib import AsyncExitStack

from dbos import DBOS, AsyncSQLAlchemyDatasource

from . import bookings, dbos
from .common import STEPS, Run

version = dbos.version


def setup() -> str:
    return f"transactions; {dbos.setup()}"


async def start(stack: AsyncExitStack) -> Run:
    url = bookings.start_database(stack)
    DBOS(config={"name": "bench", "system_database_url": url, "log_level": "WARNING"})
    source = await AsyncSQLAlchemyDatasource.create(bookings.URL, engine=bookings.engine())

    # Its default is SERIALIZABLE, which would do more than Crane's row.
    @source.transaction(isolation_level="READ COMMITTED")
    async def book(n: int) -> int:
        return await bookings.book(source.sql_session(), n)

    @DBOS.workflow()
    async def run(shape: str) -> int:
        if shape == "fan":
            return sum(await asyncio.gather(*(book(0) for _ in range(STEPS))))
        n = 0
        for _ in range(STEPS):
            n = await book(n)
        return n

    DBOS.launch()
    stack.callback(DBOS.destroy)
    return run

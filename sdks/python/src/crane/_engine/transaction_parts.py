"""The parts of a try that a transaction has both as a call and as an undo."""

import asyncio
import random
import time
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from typing import Any, Protocol

from .transaction_errors import Commit
from .transaction_permits import Permit
from .transaction_table import Row, Sql, identify
from .tries import in_try

_FIRST_PAUSE_SECONDS = 0.005
_LONGEST_PAUSE_SECONDS = 2.0


class Connection(Sql, AbstractAsyncContextManager[Any], Protocol):
    """One transaction in the application's database. It commits at the end of its block, unless that raises."""

    driver: object
    """The driver's own connection."""
    commit: Commit
    has_called: bool
    """Whether the user's function has begun."""

    def is_queued(self) -> bool:
        """Whether it waits for a pool that has lent all its connections. Any thread may ask."""
        ...

    def discard(self) -> None:
        """Has it rolled back at the end of its block, so that no hook of the application runs."""
        ...

    async def call(self, function: Callable[[Any], Any]) -> Any:
        """Calls the user's function with the library's own object."""
        ...

    def cut(self) -> None:
        """Makes whatever waits for PostgreSQL raise. Any thread may call it, also after the block."""
        ...


class NoRoom(Exception):
    """A source's first connection has led to a database whose permits are all taken."""


class Pauses:
    """The growing pauses between tries."""

    def __init__(self, is_async: bool) -> None:
        self._is_async = is_async
        self._longest = _FIRST_PAUSE_SECONDS

    async def sleep(self) -> None:
        """Suspends only in async code."""
        seconds = random.uniform(self._longest / 2, self._longest)
        self._longest = min(2 * self._longest, _LONGEST_PAUSE_SECONDS)
        if self._is_async:
            await asyncio.sleep(seconds)
        else:
            time.sleep(seconds)


async def check_room(connection: Connection, permit: Permit) -> None:
    """Has a permit that was granted for an unknown database count for the real one. Raises `NoRoom`."""
    if not permit.is_identified and not permit.identify(permit.source.database or await identify(connection)):
        raise NoRoom


async def write(
    connection: Connection, permit: Permit, row: Row, function: Callable[[Any], Any], encode: Callable[[Any], str]
) -> str:
    """Calls the function, and stores its encoded value in the claimed row."""
    try:
        try:
            with in_try(row, connection.driver, permit):
                value = await connection.call(function)
            result = encode(value)
        except Exception:
            await row.check_open(connection)
            raise
        await row.store(connection, result)
    except Exception as error:
        row.explain(error)
        raise
    return result


async def create_table(connection: Connection, row: Row) -> None:
    """Creates the table in a transaction of its own, whose hooks have nothing of the application's to follow."""
    try:
        async with connection:
            await row.create_table(connection)
    except Exception:
        if connection.commit is not Commit.CONFIRMED:
            raise


async def evict(connection: Connection, row: Row) -> None:
    """Ends a frozen session that has the row, from a transaction of its own."""
    async with connection:
        connection.discard()
        await row.evict(connection)

"""One attempt of a transaction as an undo. The node times and repeats it, and its row keeps it from writing twice.

It need not wait until a commit is settled, since a failed undo is repeated under the same reference.
"""

import contextvars
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from .._errors import Transient
from .._protocol.tool_context import Context
from .options import Form
from .transaction_table import Row, is_missing_table
from .transactions import Connection

due_undo = contextvars.ContextVar["TransactionUndo | None"]("crane_due_undo", default=None)
"""Set from the node's call until the transaction begins."""


class TransactionUndo:
    """No code reads the result of an undo, so its row keeps none."""

    def __init__(self, form: Form, context: Context) -> None:
        self.form = form
        self._context = context
        what, timeout = f'transaction "{form.target}"', form.timeout or float("inf")
        self._row = Row(what, context.reference, context.run_id, context.tenant, timeout)
        self._has_table = False

    async def run(self, connect: Callable[[], Connection], function: Callable[[Any], Any]) -> None:
        """Returns when this attempt or an earlier one has committed."""
        if self._context.attempt > 1:
            with suppress(Exception):
                async with connect() as connection:
                    await self._row.evict(connection)
        try:
            return await self._try(connect(), function)
        except Exception as error:
            if self._has_table or not is_missing_table(error):
                raise
        async with connect() as connection:
            await self._row.create_table(connection)
        await self._try(connect(), function)

    async def _try(self, connection: Connection, function: Callable[[Any], Any]) -> None:
        row = self._row
        async with connection:
            if not await row.claim(connection):
                if await row.read(connection) is None:
                    raise row.ended_early()
                return
            self._has_table = True
            try:
                await connection.call(function)
            except Exception:
                await row.check_open(connection)
                raise
            await row.store(connection, "null")
            if self._context.cancelled or time.time() >= self._context.deadline:
                raise Transient(f"{row.what} is rolled back, since its attempt is over")

"""One attempt of a transaction as an undo. The node times and repeats it, and its row keeps it from writing twice.

It need not wait until a commit is settled, since a failed undo is repeated under the same reference.
"""

import contextvars
import logging
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from .._errors import Transient
from .._protocol.tool_context import Context
from .._protocol.verdicts import describe
from .options import Form
from .transaction_errors import Commit, is_crowded, is_missing_table
from .transaction_parts import Connection, NoRoom, Pauses, check_room, create_table, evict, write
from .transaction_permits import Permit, Source
from .transaction_table import AnotherTry, Habits, Row

log = logging.getLogger("crane")

due_undo = contextvars.ContextVar["TransactionUndo | None"]("crane_due_undo", default=None)
"""Set from the node's call until the transaction begins."""


class TransactionUndo:
    """No code reads the result of an undo, so its row keeps none."""

    def __init__(self, form: Form, context: Context) -> None:
        self.form = form
        self._context = context
        self._timeout = form.timeout or float("inf")
        what = f'transaction "{form.target}"'
        # Without earlier habits, no try is lost to a change of the role.
        self._row = Row(what, context.reference, context.run_id, context.tenant, self._timeout, Habits())

    async def run(
        self, source: Source, is_async: bool, connect: Callable[[], Connection], function: Callable[[Any], Any]
    ) -> None:
        """Returns when this attempt or an earlier one has committed."""
        # The node's clock runs while it waits.
        permit = Permit(source, self._timeout, is_urgent=True)
        try:
            await permit.wait(is_async, self._is_over)
            self._check_time()
            if self._context.attempt > 1:
                with suppress(Exception):
                    await evict(connect(), self._row)
            await self._persist(permit, is_async, connect, function)
        finally:
            permit.release()

    async def _persist(
        self, permit: Permit, is_async: bool, connect: Callable[[], Connection], function: Callable[[Any], Any]
    ) -> None:
        pauses, lacks_table = Pauses(is_async), False
        while True:
            self._check_time()
            connection = connect()
            try:
                if lacks_table:
                    await create_table(connect(), self._row)
                return await self._try(connection, permit, function)
            except NoRoom:
                await permit.wait(is_async, self._is_over)
            except AnotherTry:
                continue
            except Exception as error:
                if connection.commit is Commit.CONFIRMED:
                    message = (
                        "%s of run %s committed, but a commit hook raised %s; "
                        "Crane does not repeat hooks, so check whether their work is missing, and do it by hand"
                    )
                    return log.warning(message, self._row.what, self._context.run_id, describe(error))
                if connection.has_called:
                    raise
                if is_missing_table(error) and not lacks_table:
                    lacks_table = True
                elif is_crowded(error):
                    await pauses.sleep()
                else:
                    raise

    async def _try(self, connection: Connection, permit: Permit, function: Callable[[Any], Any]) -> None:
        row = self._row
        async with connection:
            await check_room(connection, permit)
            # Even the first attempt may repeat an undo from before a retry of the run.
            if await row.claim(connection, may_exist=True):
                await write(connection, permit, row, function, lambda _: "null")
                return self._check_time()
            connection.discard()
            if await row.read(connection) is None:
                raise row.ended_early()

    def _is_over(self) -> bool:
        return self._context.cancelled or time.time() >= self._context.deadline

    def _check_time(self) -> None:
        if self._is_over():
            raise Transient(f"{self._row.what} is rolled back, since its attempt is over")

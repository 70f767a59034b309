"""One attempt of a transaction: insert the call's row, run the function, store its result in the row, and commit.

The call is *unsettled* from the moment that a commit may have been sent, by this attempt or an earlier one, until the
database has answered that commit or another insert. Meanwhile the attempt neither fails nor times out.

The code is written once, with `async`. For a function without it, nothing here suspends.
"""

import asyncio
import logging
import math
import random
import time
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, suppress
from typing import Any, Protocol

from .._errors import OutcomeUnknown, Permanent, Transient
from .._protocol.verdicts import describe
from .._serialization import numbers
from .call import Call
from .lenient_outputs import validated_mark
from .scope import Abandoned, Scope
from .transaction_table import Row, Sql, is_conflict, is_missing_table

log = logging.getLogger("crane")

_FIRST_PAUSE_SECONDS = 0.005
_LONGEST_PAUSE_SECONDS = 2.0
_VALIDATED = b'{"$validated":'


class Connection(Sql, AbstractAsyncContextManager[Any], Protocol):
    """One transaction in the application's database. It commits at the end of its block, unless that raises."""

    async def call(self, function: Callable[[Any], Any]) -> Any:
        """Calls the user's function with the library's own object."""
        ...

    def cut(self) -> None:
        """Makes whatever waits for PostgreSQL raise. Any thread may call it, also after the block."""
        ...


class Transaction:
    """An attempt, which may take several tries. The host's lock guards the deadline and whether it is settled."""

    def __init__(self, call: Call, scope: Scope, reference: str, connect: Callable[[], Connection]) -> None:
        self._call = call
        self._scope = scope
        self._connect = connect
        self._lock = scope.attempt.host.lock
        self._timeout = math.inf if call.form.timeout is None else call.form.timeout
        task, what = scope.attempt.task, f'transaction "{call.form.target}"'
        self._row = Row(what, reference, task["run_id"], task.get("tenant"), self._timeout)
        self._is_settled = scope.number == 1 or self._mark(scope.number - 1) in scope.attempt.record.values
        self._connection: Connection | None = None
        self._failed_commits: list[Exception] = []
        self._logged = ""
        self._only_settles = call.is_settled and call.id in scope.attempt.record.due
        scope.attempt.record.due.discard(call.id)

    async def run(self, function: Callable[[Any], Any]) -> bytes:
        """Returns the output that the database has for the call."""
        self._scope.outlasts = self._outlasts
        self._restart_clock()
        try:
            result = await self._persist(function)
        except Exception:
            with self._lock:
                self._note_rollback()
            raise
        with self._lock:
            self._scope.deadline = None
        if result is None:
            raise self._row.ended_early()
        return self._output(result)

    async def _persist(self, function: Callable[[Any], Any]) -> str | None:
        pause = _FIRST_PAUSE_SECONDS
        while not self._scope.is_closed:
            try:
                try:
                    return await self._try(function)
                except _NoTable:
                    pass
                await self._apart(self._row.create_table)
            except Exception as error:
                if self._is_settled:
                    # After the deadline, the host's clock is about to report the timeout.
                    if isinstance(error, OutcomeUnknown) or not (is_conflict(error) or self._is_late()):
                        raise
                else:
                    self._log_wait(describe(error))
            await self._sleep(random.uniform(pause / 2, pause))
            pause = min(2 * pause, _LONGEST_PAUSE_SECONDS)
            if not self._is_settled:
                with suppress(Exception):
                    await self._apart(self._row.evict)
        raise Abandoned

    async def _try(self, function: Callable[[Any], Any]) -> str | None:
        result = None
        try:
            async with self._open() as connection:
                if not await self._claim(connection):
                    return await self._row.read(connection)
                result = await self._work(connection, function)
        except Exception as error:
            if result is not None and is_conflict(error):
                self._is_settled = True
            elif result is not None:
                self._failed_commits.append(error)
            raise
        return result

    async def _claim(self, connection: Connection) -> bool:
        try:
            is_new = await self._row.claim(connection)
        except Exception as error:
            if is_missing_table(error):
                raise _NoTable from error
            raise
        with self._lock:
            if not self._is_settled:
                self._restart_clock()
            self._is_settled = is_new
            self._check_time()
        return is_new

    async def _work(self, connection: Connection, function: Callable[[Any], Any]) -> str:
        """Does all that comes between the insert and the commit."""
        if self._only_settles:
            raise Permanent(f"{self._row.what} has not committed, and the workflow has stopped waiting for it")
        # One commit may be lost on its way. If the next fails too, the database refuses it, as for a deferred check.
        if len(self._failed_commits) > 1:
            raise self._failed_commits[-1]
        try:
            result = self._result(await connection.call(function))
        except Exception:
            await self._row.check_open(connection)
            raise
        await self._row.store(connection, result)
        with self._lock:
            self._check_time()
            self._is_settled = False
        return result

    async def _apart(self, work: Callable[[Sql], Awaitable[None]]) -> None:
        async with self._open() as connection:
            await work(connection)

    def _open(self) -> Connection:
        with self._lock:
            if not self._is_settled:
                self._restart_clock()
            self._connection = connection = self._connect()
            self._check_time()
        return connection

    def _outlasts(self) -> bool:
        """At the deadline: ends the try, which frees its locks. Returns whether the attempt has to go on."""
        if self._connection:
            self._connection.cut()
        if self._is_settled:
            self._note_rollback()
            return False
        self._restart_clock()
        self._log_wait(f"it has not answered within {self._timeout:g}s")
        return True

    def _log_wait(self, reason: str) -> None:
        if reason != self._logged:
            self._logged, names = reason, (self._row.what, self._scope.attempt.task["run_id"])
            log.warning("%s of run %s may have committed, and waits for its database: %s", *names, reason)

    def _restart_clock(self) -> None:
        self._scope.deadline = time.monotonic() + self._timeout

    def _is_late(self) -> bool:
        return self._scope.is_closed or time.monotonic() >= (self._scope.deadline or math.inf)

    def _check_time(self) -> None:
        if self._is_late():
            raise Transient(f"{self._row.what} has run out of time")

    def _mark(self, attempt: int) -> str:
        return f":rolled_back.{self._row.reference}.{attempt}"

    def _note_rollback(self) -> None:
        """Tells the next attempt that it may fail without an answer of the database, as for a wrong password."""
        attempt = self._scope.attempt
        attempt.remember(attempt.root, self._mark(self._scope.number), True)

    def _result(self, value: object) -> str:
        """What the row keeps of a value: its output, and whether its validators must be left out when it is read."""
        call = self._call
        try:
            data = call.returns.keep(call, value)
        except Exception as problem:
            raise Permanent(f"cannot record the output of {self._row.what}, so it is rolled back: {problem}") from None
        is_validated = validated_mark(call, numbers.as_stored(data)) in self._scope.attempt.record.values
        return (b"%b%b}" % (_VALIDATED, data) if is_validated or data.startswith(_VALIDATED) else data).decode()

    def _output(self, result: str) -> bytes:
        if (data := result.encode()).startswith(_VALIDATED):
            call, data = self._call, data[len(_VALIDATED) : -1]
            with self._lock:
                self._scope.attempt.remember(call.scope, validated_mark(call, numbers.as_stored(data)), True)
        return data

    async def _sleep(self, seconds: float) -> None:
        if self._call.body.is_async:
            await asyncio.sleep(seconds)
        else:
            time.sleep(seconds)


class _NoTable(Exception):
    """The insert has found no table. Another error of that kind is about a table of the function."""

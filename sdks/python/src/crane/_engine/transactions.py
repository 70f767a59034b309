"""One attempt of a transaction: insert the call's row, run the function, store its result in the row, and commit.

The call is *unsettled* from the moment that a commit may have been sent, by this attempt or an earlier one, until the
database has answered that commit or another insert. Meanwhile the attempt neither fails nor times out.

The attempt has its permit before it begins. Its timeout limits the first connection, and then starts anew. Time in
which the database or a pool has no free connection does not count.

The code is written once, with `async`. For a function without it, nothing here suspends.
"""

import logging
import math
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from .._errors import OutcomeUnknown, Permanent, Transient
from .._protocol.verdicts import describe
from .._serialization import numbers
from . import lost_rows, running_steps
from .call import Call
from .lenient_outputs import validated_mark
from .scope import Abandoned, Scope
from .transaction_errors import Commit, CommitFailure, is_conflict, is_crowded, is_missing_table
from .transaction_parts import Connection, NoRoom, Pauses, check_room, create_table, evict, write
from .transaction_permits import Permit
from .transaction_table import AnotherTry, Habits, Row
from .warnings import warn

log = logging.getLogger("crane")

_IN_DOUBT = "may have committed, but the database did not confirm it; check that the database is up"
_CROWDED = "waits for a free connection; if this lasts, allow more connections in the pool or the database"
_VALIDATED = b'{"$validated":'


class Transaction:
    """An attempt, which may take several tries. The host's lock guards the deadline and whether it is settled."""

    def __init__(
        self, call: Call, scope: Scope, permit: Permit, habits: Habits, connect: Callable[[], Connection]
    ) -> None:
        self._permit = permit
        self._call = call
        self._scope = scope
        self._connect = connect
        self._lock = scope.attempt.host.lock
        self._timeout = math.inf if call.form.timeout is None else call.form.timeout
        task, what = scope.attempt.task, f'transaction "{call.form.target}"'
        self._row = Row(what, scope.reference, task["run_id"], task.get("tenant"), self._timeout, habits)
        self._is_settled = scope.number == 1 or self._mark(scope.number - 1) in scope.attempt.record.values
        self._connection: Connection | None = None
        self._has_begun = False
        """Whether a connection has started the timeout."""
        self._committing: str | None = None
        """The result that this try commits."""
        self._has_left_hook = False
        self._lost_commits: list[Exception] = []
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
        finally:
            self._permit.release()
        with self._lock:
            self._scope.deadline = None
            if self._has_left_hook:
                raise Abandoned
            if result is None:
                raise self._row.ended_early()
            return self._output(result)

    async def _persist(self, function: Callable[[Any], Any]) -> str | None:
        pauses = Pauses(self._call.body.is_async)
        while not self._scope.is_closed:
            try:
                try:
                    return await self._try(function)
                except _NoTable:
                    pass
                await create_table(self._open(), self._row)
            except NoRoom:
                self._stop_clock()
                await self._permit.wait(self._call.body.is_async, lambda: self._scope.is_closed)
                continue
            except Exception as error:
                if not self._survives(error):
                    raise
            await pauses.sleep()
            if not self._is_settled:
                with suppress(Exception):
                    await evict(self._open(), self._row)
        raise Abandoned

    def _survives(self, error: Exception) -> bool:
        """Whether another try follows this error."""
        if not self._is_settled:
            self._log_wait(_IN_DOUBT, describe(error))
        elif self._connection and not self._connection.has_called and is_crowded(error):
            self._stop_clock()
            self._log_wait(_CROWDED, describe(error))
        else:
            # After the deadline, the host's clock is about to report the timeout.
            is_passing = isinstance(error, AnotherTry) or is_conflict(error) or self._is_late()
            return is_passing and not isinstance(error, OutcomeUnknown)
        return True

    async def _try(self, function: Callable[[Any], Any]) -> str | None:
        connection = self._open()
        try:
            async with connection:
                self._begin()
                await check_room(connection, self._permit)
                if not await self._claim(connection):
                    connection.discard()
                    return await self._row.read(connection)
                await self._work(connection, function)
        except Exception as error:
            if self._committing is None:
                raise
            failure = CommitFailure.of(error, connection.commit)
            if failure is CommitFailure.REFUSED:
                self._is_settled = True
                raise
            if failure is CommitFailure.LOST:
                self._lost_commits.append(error)
                raise
            self._warn_of_hook(f"raised {describe(error)}")
        return self._committing

    def _begin(self) -> None:
        with self._lock:
            if not self._has_begun:
                self._has_begun = True
                self._restart_clock()

    async def _claim(self, connection: Connection) -> bool:
        try:
            is_new = await self._row.claim(connection, not self._is_settled or "lost_rows" in self._scope.facts)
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

    async def _work(self, connection: Connection, function: Callable[[Any], Any]) -> None:
        """Does all that comes between the insert and the commit."""
        if self._only_settles:
            raise Permanent(f"{self._row.what} has not committed, and the workflow has stopped waiting for it")
        await lost_rows.check(self._scope, connection)
        # One commit may be lost on its way. If the next is lost too, the commit itself seems to end the connection.
        if len(self._lost_commits) > 1:
            raise self._lost_commits[-1]
        result = await write(connection, self._permit, self._row, function, self._result)
        with self._lock:
            self._check_time()
            self._is_settled, self._committing = False, result

    def _open(self) -> Connection:
        with self._lock:
            if not (self._is_settled and self._has_begun):
                self._restart_clock()
            self._committing = None
            self._connection = connection = self._connect()
            self._check_time()
        return connection

    def _outlasts(self) -> bool:
        """At the deadline: ends the try, which frees its locks. Returns whether the attempt is spared the timeout."""
        if connection := self._connection:
            if self._committing is not None and connection.commit is Commit.CONFIRMED:
                self._has_left_hook = True
                self._warn_of_hook(f"did not return within the timeout of {self._timeout:g}s")
                running_steps.cut_off(self._scope.attempt, self._scope, self._output(self._committing))
                return True
            if connection.is_queued():
                self._restart_clock()
                self._log_wait(_CROWDED, "all connections of the pool are in use")
                return True
            connection.cut()
        if self._is_settled:
            self._note_rollback()
            return False
        self._restart_clock()
        self._log_wait(_IN_DOUBT, f"it has not answered within {self._timeout:g}s")
        return True

    def _warn_of_hook(self, problem: str) -> None:
        advice = "later hooks may not have run, so check their work, and move work that must happen into a step"
        warn(self._scope, "failed_hook", f"{self._row.what} committed, but a commit hook {problem}; {advice}")

    def _log_wait(self, state: str, reason: str) -> None:
        if reason != self._logged:
            self._logged = reason
            log.warning("%s of run %s %s (%s)", self._row.what, self._scope.attempt.task["run_id"], state, reason)

    def _restart_clock(self) -> None:
        self._scope.deadline = time.monotonic() + self._timeout
        self._permit.renew()

    def _stop_clock(self) -> None:
        with self._lock:
            self._scope.deadline, self._has_begun = None, False
        self._permit.renew()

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
            self._scope.attempt.remember(call.scope, validated_mark(call, numbers.as_stored(data)), True)
        return data


class _NoTable(Exception):
    """The insert has found no table. Another error of that kind is about a table of the function."""

"""Which recorded time `ctx.now()` gets, also after an edit has added or removed a read.

Reads are numbered. Each wait has a *mark* with the number of reads before it, and a replay counts on from there. A read
that a recorded wait has no room for gets an id outside of that count. Callers hold the host's lock.
"""

import threading
from collections import deque
from datetime import datetime, timezone

from .._compat import clock_note
from .call import Call
from .identity import digest
from .record import MARK
from .scope import Scope
from .warnings import warn

_REMOVED_WAIT = (
    "new code removed a wait between two reads of ctx.now(), so the second read got the time of the first; "
    "check what this run did with that time, and let other runs finish on the old code"
)


class Times:
    """The reads and the waits of one scope."""

    def __init__(self, scope: Scope) -> None:
        record = scope.attempt.record
        self._start = digest(scope.id, b"now", b"")
        self._ahead = deque(sorted(record.marks.get(scope.id, ())))
        self._reads = self._rank = 0
        self._further = 0
        """How many reads were outside of the count since the rank has changed."""
        self._has_repeated = False
        self._moved = 0
        """How many reads are missing before the last wait, if that is a workflow. They may have moved behind it."""
        self._wait = ""
        """The id of the last wait."""
        self._last: str | None = None
        """The last time of the count since that wait."""
        self._unwritten: list[int] | None = None
        """The mark of that wait, while no time depends on it."""
        self._has_drawn = False
        self._thread = threading.get_ident()
        self._shared = f":threads.{scope.id}"
        """The id of the value which says that several threads use the scope. They have no order, and so no marks."""

    @staticmethod
    def of(scope: Scope) -> "Times":
        """The times of a scope, for code that is about to read or to wait."""
        times = scope.times = scope.times or Times(scope)
        if times._thread != threading.get_ident():
            scope.attempt.remember(scope, times._shared, True)
        return times

    def read(self, scope: Scope) -> str:
        """Returns the time of the next read."""
        attempt, values = scope.attempt, scope.attempt.record.values
        id, ahead = f"{self._start}.{self._wait}.{self._reads}.{self._further}", self._next_wait(scope)
        if is_further := id in values or (ahead is not None and ahead[1] <= self._reads):
            self._further += 1
        else:
            self._reads += 1
            id = f"{self._start}.{self._reads}"
        if id not in values:
            if self._unwritten:
                attempt.remember(scope, MARK + self._wait, self._unwritten)
            if not scope.id:
                attempt.remember(scope, *clock_note(self._start))
            self._has_drawn = True
        present = datetime.now(timezone.utc).isoformat()
        if not is_further:
            self._last = time = attempt.remember(scope, id, present)
            return time
        # If the edit has removed the wait or moved the read instead, this is the read's own time.
        own = values.get(f"{self._start}.{self._reads + self._further - self._moved}")
        time = attempt.remember(scope, id, (not attempt.progress.is_live and self._last) or own or present)
        self._has_repeated = self._has_repeated or own not in (None, time)
        return time

    def wait(self, call: Call, id: str) -> None:
        """Follows the mark of a wait that is about to get this id, or writes one."""
        scope, values, rank = call.scope, call.scope.attempt.record.values, self._rank
        self._wait, self._last, self._unwritten, self._moved = id, None, None, 0
        if self._shared in values:
            return
        if mark := values.get(MARK + id):
            if self._has_repeated and mark[1] > self._reads:
                warn(scope, "changed_value", _REMOVED_WAIT)
            if not (call.form.is_wait or call.form.needs_approval):
                self._moved = max(mark[1] - self._reads, 0)
            self._rank, self._reads = max(rank, mark[0]), max(self._reads, mark[1])
        else:
            self._write_mark(call, id)
        if self._rank > rank:
            self._further, self._has_repeated = 0, False

    def follow_end(self, scope: Scope, seq: int) -> None:
        """Notes the end of a call. If that came after the next recorded wait, the last time is too old to repeat."""
        if (ahead := self._next_wait(scope)) and scope.attempt.record.unreached[ahead[2]].get("seq", seq) < seq:
            self._last = None

    def _write_mark(self, call: Call, id: str) -> None:
        scope, record = call.scope, call.scope.attempt.record
        is_new = id not in record.unreached
        if not (ahead := self._next_wait(scope)):
            self._rank += 1
        elif is_new and call.form.target != "sleep" and record.unreached[ahead[2]]["target"] == call.form.target:
            self._take_place(call, ahead)
        self._unwritten = [self._rank, self._reads]
        # Code that only passes a wait of an earlier release may have counted otherwise than the code that has made it.
        if self._reads and (is_new or self._has_drawn):
            scope.attempt.remember(scope, MARK + id, self._unwritten)

    def _take_place(self, call: Call, recorded: tuple[int, int, str]) -> None:
        """A new wait stands for a recorded one of its kind, as after an edit of its text, if the reads agree."""
        rank, reads, _ = recorded
        if reads == self._reads:
            self._rank = rank
        elif self._reads:
            wait = call.form.target
            warn(
                call.scope,
                "changed_value",
                f"new code changed this {wait} and also removed a ctx.now() before it, "
                f"so the next ctx.now() returns a time from before the {wait}; "
                "check what this run did with that time, and deploy such edits one by one",
            )

    def _next_wait(self, scope: Scope) -> tuple[int, int, str] | None:
        """The rank, the reads and the id of the first recorded wait that may still come."""
        record, ahead = scope.attempt.record, self._ahead
        while ahead and (ahead[0][0] <= self._rank or ahead[0][2] not in record.unreached):
            ahead.popleft()
        return ahead[0] if ahead and self._shared not in record.values else None

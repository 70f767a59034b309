"""Which recorded time `ctx.now()` gets, also after an edit has added or removed a read.

Reads are numbered. Each wait has a *mark* with the number of reads before it, and a replay counts on from there. A read
that a recorded wait has no room for gets an id outside of that count. Callers hold the host's lock.
"""

import threading
from collections import deque
from datetime import datetime, timezone

from .call import Call
from .identity import digest
from .record import MARK
from .scope import Scope
from .warnings import warn


class Times:
    """The reads and the waits of one scope."""

    def __init__(self, scope: Scope) -> None:
        record = scope.attempt.record
        self._start = digest(scope.id, b"now", b"")
        self._ahead = deque(sorted(record.marks.get(scope.id, ())))
        self._reads = self._rank = self._further = 0
        self._wait = ""
        """The id of the last wait."""
        self._last: str | None = None
        """The last time since that wait."""
        self._unwritten: list[int] | None = None
        """The mark of that wait, while no time depends on it."""
        self._has_drawn = False
        self._thread = threading.get_ident()
        self._shared = f":threads.{scope.id}"
        """The id of the value which says that several threads use the scope. They have no order, and so no marks."""

    @staticmethod
    def of(scope: Scope) -> "Times":
        """Those of a scope, for code that is about to read or to wait."""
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
                attempt.remember(scope, f":clock.{self._start}", True)
            self._has_drawn = True
        repeated = self._last if is_further and not attempt.progress.is_live else None
        self._last = time = attempt.remember(scope, id, repeated or datetime.now(timezone.utc).isoformat())
        return time

    def wait(self, call: Call, id: str) -> None:
        """Follows the mark of a wait that is about to get this id, or writes one."""
        scope, record = call.scope, call.scope.attempt.record
        self._wait, self._further, self._last, self._unwritten = id, 0, None, None
        if self._shared in record.values:
            return
        if mark := record.values.get(MARK + id):
            self._rank, self._reads = max(self._rank, mark[0]), max(self._reads, mark[1])
            return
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
            problem = f"a new {call.form.target} follows fewer reads of ctx.now() than the recorded one"
            advice = "remove a read and change a question in separate deployments"
            warn(call.scope, "changed_value", f"{problem}, so the next read gets a time from before it; {advice}")

    def _next_wait(self, scope: Scope) -> tuple[int, int, str] | None:
        """The rank, the reads and the id of the first recorded wait that may still come."""
        record, ahead = scope.attempt.record, self._ahead
        while ahead and (ahead[0][0] <= self._rank or ahead[0][2] not in record.unreached):
            ahead.popleft()
        return ahead[0] if ahead and self._shared not in record.values else None

"""Reports the timeouts of tools, and the results that their runs have not taken, through any outage."""

import logging
import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from pydantic_core import from_json

from .._errors import ApiError, Error
from .._http.connection import backoff
from .._http.endpoint import Endpoint, path
from .._http.nodes import Nodes, send
from .._http.outages import is_outage
from .._serialization.values import encode, present
from .._support import greenlets
from .._support.detached import start_thread

log = logging.getLogger("crane")

_MOST_BYTES = 32 * 2**20
_REPORT_BYTES = 1024
_MESSAGE_CHARACTERS = 4_000
_REQUEST_SECONDS = 5


@dataclass(frozen=True, slots=True)
class Completed:
    """A call that has returned or raised. That of a workflow's own step has `call` and `attempt`."""

    task: str
    run_id: str
    step: str
    is_once: bool
    call: str | None = None
    attempt: int | None = None
    may_be_recorded: bool = False
    """Whether its result was on its way when the task ended."""

    def log_unkept(self, reason: object) -> None:
        """Leaves the only trace of an effect that must not be repeated."""
        if self.is_once:
            message = (
                "step %s of run %s completed, but its result was not kept: %s; "
                "do not repeat it, and if the run asks about it, give its result with `crane runs answer --assume`"
            )
            log.warning(message, self.step, self.run_id, reason)


@dataclass(eq=False, slots=True)
class _Report:
    task: str
    body: bytes = b""
    completed: Completed | None = None
    on_done: Callable[[], None] | None = None
    failed_at: Endpoint | None = None


class LateResults:
    """The reports of one session. They take turns, so that none holds the others up. Any thread may add one."""

    def __init__(self, nodes: Nodes, forget: Callable[[str], None]) -> None:
        self._forget = forget
        self._nodes = nodes
        self._waiting = deque[_Report]()
        self._bytes = 0
        self._changed = threading.Condition()
        self._is_closed = False

    @property
    def is_settled(self) -> bool:
        """Whether no result waits."""
        with self._changed:
            return not any(report.completed for report in self._waiting)

    def time_out(self, task: str) -> None:
        """Says that the call of a tool has exceeded its timeout. An older node refuses that, and times it itself."""
        self._add(_Report(task))

    def keep(self, completed: Completed, outcome: bytes | str, on_done: Callable[[], None] | None = None) -> bool:
        """Has the node keep an encoded output, or the message of an error.

        Returns whether it will be sent. If so, another thread calls `on_done` when the node has answered.
        """
        members = present(call=completed.call, attempt=completed.attempt)
        if isinstance(outcome, str):
            body = encode({**members, "error": outcome[:_MESSAGE_CHARACTERS]})
        else:
            body = b'{"output":%b%b%b' % (outcome, b"," if members else b"", encode(members)[1:])
        if not (is_added := self._add(_Report(completed.task, body, completed, on_done))):
            completed.log_unkept("the worker stopped" if self._is_closed else "the send queue was full")
        return is_added

    def close(self, timeout: float) -> None:
        """Waits up to `timeout` seconds for the results, and logs the rest."""
        with self._changed:
            self._changed.wait_for(lambda: self.is_settled, timeout)
            self._is_closed = True
        for report in self._waiting:
            if report.completed:
                report.completed.log_unkept("the worker stopped")

    def _add(self, report: _Report) -> bool:
        with self._changed:
            if self._is_closed or self._bytes > _MOST_BYTES:
                return False
            if not self._waiting:
                start_thread("crane-late", self._send_all, report)
            self._waiting.appendleft(report)
            self._bytes += len(report.body) + _REPORT_BYTES
            return True

    def _send_all(self, report: _Report) -> None:
        failures = 0
        while True:
            if failures := 0 if self._send(report) else failures + 1:
                greenlets.sleep(backoff(failures))
            elif report.on_done:
                report.on_done()
            with self._changed:
                if self._is_closed:
                    return
                self._waiting.remove(report)
                if failures:
                    self._waiting.append(report)
                else:
                    self._bytes -= len(report.body) + _REPORT_BYTES
                    self._changed.notify()
                if not self._waiting:
                    return
                report = self._waiting[0]

    def _send(self, report: _Report) -> bool:
        """Returns whether the answer is final."""
        node = self._nodes.following(report.failed_at) if report.failed_at else self._nodes.current
        completed = report.completed
        target = path("work", report.task, "late" if completed else "timeout")
        try:
            answer, headers = send(node, "POST", target, report.body, _REQUEST_SECONDS)
        except Error as error:
            # The node has yet to record the end of the attempt.
            if isinstance(error, ApiError) and error.error_type != "http_error" and error.status == 409:
                return False
            if is_outage(error, len(report.body)):
                report.failed_at = node
                return False
            if completed:
                completed.log_unkept(error)
        else:
            # Without a body, only this header marks the answer as Crane's. Otherwise the task is held until its `stop`.
            if not completed and "x-request-id" in headers:
                self._forget(report.task)
            if completed and not (from_json(answer)["kept"] or completed.may_be_recorded):
                completed.log_unkept("its run is gone, or does not need it")
        return True

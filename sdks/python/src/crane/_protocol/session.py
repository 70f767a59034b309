"""A worker's requests to `POST /work`. They have two threads, so that a blocked event loop loses no lease.

    asker      always has one question open; tasks arrive through it, and quick results go with the next one
    reporter   sends results, progress, free slots and heartbeats while that question is open

Once results have failed, the reporter alone offers them, to each node in turn, and sends a heartbeat between its tries.

No tool runs in these threads. While functions of workflows arrive in quick succession, the asker lends its connection
to the event loop as a `DirectConnection`, and takes it back as soon as one question has been open for a moment.
"""

import asyncio
import logging
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Protocol

from pydantic_core import from_json

from .._errors import ApiError, Error
from .._http.connection import Connection
from .._http.direct import DirectConnection
from .._http.endpoint import Endpoint
from .._http.nodes import Nodes
from .._http.outages import is_foreign, is_outage, recognized
from .._serialization.values import encode
from .._support import greenlets
from .._support.detached import detached
from .ledger import Batch, Ledger

log = logging.getLogger("crane")

# A response that vanishes is noticed after the sum of both, well within a step's default timeout.
_WAIT_SECONDS = 10
_WAIT = f"{_WAIT_SECONDS}s"
_MARGIN_SECONDS = 5
# A body that is still in the buffers of a slow network looks like silence, so it gets time of its own.
_BYTES_PER_SECOND = 100_000
_QUICK_RESULT_SECONDS = 0.001
_PROGRESS_SECONDS = 0.1
_PROGRESS_BYTES = 64 * 1024
_OVERTAKING_SECONDS = 0.05
_LOAN_SECONDS = 0.025
_RESPONSES_BEFORE_LOAN = 3
_STOPPING = "x-crane-stopping"


@dataclass(slots=True)
class Question:
    """A request, and how far it has got."""

    batch: Batch
    unsent: bytes
    received: bytes = b""


class Listener(Protocol):
    """Receives what the server sends, in the session's threads or on its event loop. It must not block."""

    def receive(
        self, tasks: list[dict[str, Any]], stops: list[dict[str, str]], news: list[str], asked_at: float
    ) -> None:
        """Starts and stops tasks, and has the functions in `news` read their record. `asked_at` is for the `Lease`."""

    def proceed(self) -> None:
        """Follows `receive` on the event loop, without the session's lock."""

    def fail(self, error: Exception) -> None:
        """Ends the worker: the session cannot continue."""


class Session:
    """The connection of one worker to Crane. It is made on the worker's loop, and any thread may call its methods."""

    def __init__(self, nodes: Nodes, ledger: Ledger, listener: Listener) -> None:
        self._nodes = nodes
        self._ledger = ledger
        self._listener = listener
        self._loop = asyncio.get_running_loop()
        self._loan: DirectConnection[Batch] | None = None
        self._lock = threading.Lock()
        self._wake_asker = threading.Condition(self._lock)
        self._wake_reporter = threading.Condition(self._lock)
        self._acknowledged = threading.Condition(self._lock)
        self._questions = Connection(nodes.current)
        self._reports = Connection(nodes.current)
        self._asker = threading.Thread(target=self._guard, args=[self._ask], name="crane-asker", daemon=True)
        self._reporter = threading.Thread(target=self._guard, args=[self._report], name="crane-reporter", daemon=True)
        self._is_asking = False
        self._is_closed = False
        self._unacknowledged: dict[str, Callable[[str | None], None]] = {}
        self._stuck = 0
        """How many requests with results have failed in a row."""
        self._detour: Endpoint | None = None
        """The node for their next try."""
        self._heartbeat = 1.0
        self._offered = ledger.free
        self._offered_workflows = ledger.free_for_workflows
        self._asked_at = self._progress_at = 0.0
        self._report_at = time.monotonic() + self._heartbeat

    @property
    def is_settled(self) -> bool:
        """Whether all results are acknowledged."""
        return not self._unacknowledged

    def start(self) -> None:
        """Begins to ask for tasks."""
        detached(self._asker.start)
        detached(self._reporter.start)

    def finish(self, task: str, result: bytes | None, on_refused: Callable[[str | None], None]) -> None:
        """Frees a task's slot and reports its result. Without a result the task remains held.

        `on_refused` gets the reason if the result no longer counts, or `None` if the session ends without an answer.
        """
        with self._lock:
            self._ledger.running.discard(task)
            if result:
                self._ledger.results[task] = result
                self._unacknowledged[task] = on_refused
            (self._wake_reporter if self._is_asking else self._wake_asker).notify()

    def forget(self, task: str) -> None:
        """Stops holding a task whose attempt has ended on the server."""
        with self._lock:
            self._ledger.forget(task)

    def keep_naming(self, task: str) -> Callable[[], None]:
        """Has requests name a stopped task until the returned function is called, which tells the node at once."""

        def let_go() -> None:
            with self._lock:
                self._ledger.late.discard(task)
            self.report()

        with self._lock:
            self._ledger.late.add(task)
        return let_go

    def dismiss(self, ended: list[str], released: list[str]) -> None:
        """Frees the slots of functions. The released ones are held until the server has taken them back."""
        with self._lock:
            self._ledger.held.difference_update(ended)
            self._ledger.workflows.difference_update(ended, released)
            self._ledger.released.update(released)
            if self._has_workflow_report():
                self._wake_reporter.notify()

    def report(self) -> None:
        """Sends the next heartbeat now."""
        with self._lock:
            self._report_at = 0
            self._wake_reporter.notify()

    def progress(self, task: str, data: object, of: tuple[str, int] | None = None) -> None:
        """Replaces the progress that waits to be sent for a task, or for this step and attempt `of` a function."""
        item = encode({"task": task, "data": data, **({"step": of[0], "attempt": of[1]} if of else {})})
        if len(item) > _PROGRESS_BYTES:
            log.warning("progress of %d bytes was not sent; keep it within 64 KiB", len(item))
            return
        with self._lock:
            if task in self._ledger.held:
                waiting = self._ledger.step_progress if of else self._ledger.progress
                if not waiting:
                    self._wake_reporter.notify()
                waiting[f"{task} {of[0]}" if of else task] = item

    def note_reference(self, task: str) -> None:
        """Reports that a tool has read its reference, as soon as progress could be sent, or else with its result."""
        with self._lock:
            if not self._ledger.referenced:
                self._wake_reporter.notify()
            self._ledger.referenced.add(task)

    def drain(self) -> None:
        """Offers no more slots, and says now that it stops, so that the runs of its version do not wait for it."""
        with self._lock:
            if _STOPPING not in self._ledger.headers:
                # A new dict, since another thread may be reading the old one.
                self._ledger.headers = self._ledger.headers | {_STOPPING: "true"}
                self._report_at = 0
            self._ledger.slots = 0
            self._ledger.workflow_slots = self._ledger.workflow_slots and 0
            self._wake_reporter.notify()

    def close(self, timeout: float) -> None:
        """Waits up to `timeout` seconds until all results are acknowledged, releases other tasks, and leaves."""
        with self._lock:
            self._acknowledged.wait_for(lambda: self._is_closed or not self._unacknowledged, timeout)
            if self._unacknowledged:
                log.warning(
                    "%d results were not acknowledged by the node; their steps may run again, "
                    "so check that the node is reachable before you stop a worker",
                    len(self._unacknowledged),
                )
            for on_refused in self._unacknowledged.values():
                on_refused(None)
            self._is_closed = True
            self._wake_reporter.notify()
        self._leave()
        # Leaving ends the open question, but a response with tasks may already have been on its way.
        self._asker.join(0.5)
        if self._ledger.held.difference(self._unacknowledged):
            self._leave()
        self._questions.abort()
        self._reports.abort()

    def _leave(self) -> None:
        with self._lock:
            release = self._ledger.held.difference(self._unacknowledged)
            self._ledger.held -= release
            batch = self._ledger.batch(release=release, closing=True)
        give_up = time.monotonic() + 1
        try:
            self._nodes.request(
                "POST", "/work", batch.body, lambda: time.monotonic() > give_up, 2, self._ledger.headers
            )
        except Error as error:
            if release:
                log.warning(
                    "cannot release %d tasks to the server (%s); nothing needs doing, "
                    "since other workers get them after a timeout",
                    len(release),
                    error,
                )

    def _guard(self, loop: Callable[[], None]) -> None:
        try:
            loop()
        except Exception as error:
            self._fail(error)

    def _fail(self, error: Exception) -> None:
        with self._lock:
            self._is_closed = True
            self._acknowledged.notify()
        self._listener.fail(error)

    def _ask(self) -> None:
        quick = 0
        while not self._is_closed:
            question = self._lend() if quick >= _RESPONSES_BEFORE_LOAN else None
            if question:
                quick = 0
            else:
                with self._lock:
                    if self._ledger.running and not self._ledger.results:
                        self._wake_asker.wait(_QUICK_RESULT_SECONDS)
                    batch = self._question()
                self._questions = self._questions.to(self._nodes.current)
                question = self._encoded(self._questions, batch)
            response = self._exchange(self._questions, question, _WAIT_SECONDS + _MARGIN_SECONDS)
            is_quick = response and _is_for_workflows(response) and time.monotonic() < self._asked_at + _LOAN_SECONDS
            quick = quick + 1 if is_quick else 0
            if response is not None and not (question.batch.results or _has_work(response)):
                # A node that shuts down responds at once, again and again.
                greenlets.sleep(max(0, self._asked_at + 0.02 - time.monotonic()))
        self._questions.close()

    def _question(self) -> Batch:
        batch = self._batch(not self._stuck, wait=_WAIT)
        self._is_asking, self._asked_at = True, time.monotonic()
        if self._ledger.results:
            self._wake_reporter.notify()
        return batch

    def _lend(self) -> Question | None:
        """Lets the loop ask for as long as all goes well. Returns the question that it has left open."""
        to = self._questions.endpoint
        with self._lock:
            if not to.is_plain or self._ledger.running or (self._loan and not self._loan.is_closed):
                return None
            if not (copy := self._questions.share()):
                return None
            loan = self._loan = DirectConnection(to, copy, "/work", self._ledger.headers)
            loan.watch(self._loop, self._on_readable)
            self._ask_again(loan)
            while not loan.is_closing and (left := self._asked_at + _LOAN_SECONDS - time.monotonic()) > 0:
                self._wake_asker.wait(left)
            loan.close()
            return loan.batch and Question(loan.batch, loan.unsent, b"".join(loan.received))

    def _ask_again(self, loan: DirectConnection[Batch]) -> None:
        is_same = self._questions.endpoint is self._nodes.current and loan.headers is self._ledger.headers
        if self._is_closed or not is_same or not loan.send(batch := self._question(), batch.body):
            self._give_back(loan)

    def _give_back(self, loan: DirectConnection[Batch]) -> None:
        loan.close()
        self._wake_asker.notify()

    def _on_readable(self, loan: DirectConnection[Batch]) -> None:
        try:
            with self._lock:
                if loan.is_closing:
                    return
                batch, response = loan.batch, _received(loan)
                if not (batch and _is_for_workflows(response)) or response.get("refused"):
                    return self._give_back(loan)
                loan.batch = None
                self._accept(self._questions, batch, response)
            # The first entries of new functions are more urgent than the next question.
            self._listener.proceed()
            with self._lock:
                if not loan.is_closing:
                    self._ask_again(loan)
        except Exception as error:
            self._fail(error)

    def _report(self) -> None:
        has_results = True
        while batch := self._next_report(has_results):
            self._reports = self._reports.to((self._detour if batch.results else None) or self._nodes.current)
            response = self._exchange(self._reports, self._encoded(self._reports, batch), max(self._heartbeat, 1.5))
            has_results = response is not None or not batch.results
            if response is None:
                with self._lock:
                    self._report_at = 0
            if self._questions.endpoint is not self._nodes.current:
                self._questions.abort()
        self._reports.close()

    def _next_report(self, has_results: bool) -> Batch | None:
        with self._lock:
            while not self._is_closed:
                now, due = time.monotonic(), self._report_at
                if self._ledger.has_progress:
                    due = min(due, self._progress_at)
                has_report = self._ledger.results or self._ledger.free != self._offered or self._has_workflow_report()
                if now >= due or (self._is_asking and has_report):
                    batch = self._batch(has_results)
                    # This report may overtake the question, whose older number of slots would then count.
                    if now < self._asked_at + _OVERTAKING_SECONDS:
                        self._report_at = now + _OVERTAKING_SECONDS
                    return batch
                self._wake_reporter.wait(due - now)
        return None

    def _has_workflow_report(self) -> bool:
        """Each question names the free slots, so one that is open needs an update only if it offers far too few."""
        free, offered = self._ledger.free_for_workflows, self._offered_workflows
        return free > 2 * offered or (offered > 0 and not self._ledger.workflow_slots) or bool(self._ledger.released)

    def _batch(self, has_results: bool, **members: object) -> Batch:
        now = time.monotonic()
        if self._ledger.has_progress:
            self._progress_at = now + _PROGRESS_SECONDS
        self._report_at = now + 0.9 * self._heartbeat
        self._offered, self._offered_workflows = self._ledger.free, self._ledger.free_for_workflows
        return self._ledger.batch(has_results, **members)

    def _encoded(self, connection: Connection, batch: Batch) -> Question:
        return Question(batch, connection.endpoint.encode("POST", "/work", batch.body, self._ledger.headers))

    def _exchange(self, connection: Connection, question: Question, timeout: float) -> dict[str, Any] | None:
        batch = question.batch
        timeout += len(batch.body) // _BYTES_PER_SECOND
        try:
            body = connection.complete(question.unsent, question.received, timeout)
            response: dict[str, Any] = recognized(connection.endpoint, "POST", "/work", connection.last, body)
        except Error as error:
            connection.close()
            return self._recover(connection, batch, error)
        for refused in response.get("refused", ()):
            if on_refused := self._unacknowledged.get(refused["task"]):
                on_refused(refused["reason"])
        with self._lock:
            self._accept(connection, batch, response)
        return response

    def _accept(self, connection: Connection, batch: Batch, response: dict[str, Any]) -> None:
        self._nodes.succeeded(connection.endpoint, response.get("nodes"))
        tasks = self._ledger.acknowledge(batch, response)
        if batch.results:
            self._stuck, self._detour = 0, None
            for task in batch.results:
                self._unacknowledged.pop(task, None)
            self._acknowledged.notify()
        heartbeat = response["heartbeat_ms"] / 1000
        self._ledger.lease.renew(batch.sent_at, heartbeat)
        if heartbeat < self._heartbeat:
            self._report_at -= self._heartbeat - heartbeat
            self._heartbeat = heartbeat
            self._wake_reporter.notify()
        # Only a question may slow the heartbeat: the response to a report can be older than the newest task.
        if connection is self._questions:
            self._is_asking, self._heartbeat = False, heartbeat
        # Under the lock, so that a stop never overtakes its task.
        if _has_work(response) and not self._is_closed:
            self._listener.receive(tasks, response.get("stop", []), response.get("news", []), batch.sent_at)

    def _recover(self, connection: Connection, batch: Batch, error: Error) -> None:
        status = error.status if isinstance(error, ApiError) and not is_outage(error, len(batch.body)) else None
        if status in (401, 403):
            raise error
        with self._lock:
            if self._is_closed:
                return
            if status in (400, 413, 422):
                self._ledger.isolate(batch, str(error))
            else:
                self._ledger.restore(batch, halves=is_foreign(error))
            self._stuck += bool(batch.results)
        node = self._nodes.again(connection.endpoint, error, self._stuck if batch.results else 1)
        with self._lock:
            if batch.results and self._stuck > 1:
                self._detour = node


def _received(loan: DirectConnection[Batch]) -> dict[str, Any]:
    try:
        body = loan.receive()
        return from_json(body) if body and body.startswith(b'{"') and b'"heartbeat_ms"' in body else {}
    except (OSError, ValueError):
        return {}


def _is_for_workflows(response: dict[str, Any]) -> bool:
    for task in response.get("tasks", ()):
        if "workflow" not in task:
            return False
    return _has_work(response)


def _has_work(response: dict[str, Any]) -> bool:
    return bool(response.get("tasks") or response.get("stop") or response.get("news"))

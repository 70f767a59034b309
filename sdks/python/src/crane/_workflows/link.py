"""The requests to `POST /work/calls`. A few threads send them, each with the entries of all functions that wait."""

import threading
import time
from typing import TYPE_CHECKING, Any

from pydantic_core import from_json

from .._errors import ApiError, Error, Unreachable, is_retryable
from .._http import Connection, backoff
from .._nodes import Nodes
from .._values import encode
from . import answers
from .attempt import Attempt
from .outbox import ENTRY_BYTES, Entry

if TYPE_CHECKING:
    from .host import Host

# With two, the node works on one batch while this process works on the other. More would only make them smaller.
_SENDERS = 2
_MOST_SENDERS = 16
_MOST_ENTRIES = 500
_SLOW_SECONDS = 0.1
_LATER_SECONDS = 0.1
_REQUEST_SECONDS = 15
_BYTES_PER_SECOND = 100_000

_Batch = list[tuple[Attempt, Entry]]


class Link:
    """Carries entries and answers for one session. Callers hold the host's lock."""

    def __init__(self, host: "Host", nodes: Nodes, session: str) -> None:
        self._host = host
        self._nodes = nodes
        self._head = b'{"session":%b,"entries":[' % encode(session)
        self._wake = threading.Condition(host.lock)
        self._waiting: dict[Attempt, None] = {}
        self._later: dict[Attempt, float] = {}
        self._senders = self._idle = 0
        self._taken_at = 0.0
        self._is_closed = False

    def push(self, attempt: Attempt) -> None:
        """Has an entry of the attempt sent. It is written when a sender is free, with all that is known then."""
        is_first = not self._waiting
        self._waiting[attempt] = None
        if is_first:
            self._call_sender()

    def tick(self, now: float) -> None:
        """Repeats the entries that the node has put off, and keeps slow requests from holding up the others."""
        for attempt in [attempt for attempt, due in self._later.items() if due <= now]:
            del self._later[attempt]
            self.push(attempt)
        if self._waiting and not self._idle and now > self._taken_at + _SLOW_SECONDS and self._senders < _MOST_SENDERS:
            self._add_sender()

    def close(self) -> None:
        """Lets each sender end after its request."""
        self._is_closed = True
        self._wake.notify_all()

    def _call_sender(self) -> None:
        if self._idle:
            self._wake.notify()
        elif self._senders < _SENDERS:
            self._add_sender()

    def _add_sender(self) -> None:
        self._senders += 1
        threading.Thread(target=self._send_all, name="crane-calls", daemon=True).start()

    def _send_all(self) -> None:
        connection = Connection(self._nodes.current)
        try:
            while batch := self._next_batch():
                connection = self._deliver(connection, batch)
        except Exception as error:
            self._host.fail(error)
        finally:
            connection.close()

    def _next_batch(self) -> _Batch:
        with self._host.lock:
            while not self._is_closed:
                if batch := self._take():
                    self._taken_at = time.monotonic()
                    if self._waiting:
                        self._call_sender()
                    return batch
                if self._senders > _SENDERS:
                    break
                self._idle += 1
                self._wake.wait()
                self._idle -= 1
            self._senders -= 1
            return []

    def _take(self) -> _Batch:
        batch: _Batch = []
        room, seen = ENTRY_BYTES, 0
        waiting = list(self._waiting)
        for attempt in waiting:
            if not attempt.is_over and (attempt.entry or not attempt.outbox.is_empty):
                entry = attempt.entry = attempt.entry or attempt.outbox.take(attempt.is_reading)
                if batch and (len(entry.body) > room or len(batch) == _MOST_ENTRIES):
                    break
                batch.append((attempt, entry))
                room -= len(entry.body) + 1
            seen += 1
        self._waiting = dict.fromkeys(waiting[seen:])
        return batch

    def _deliver(self, connection: Connection, batch: _Batch) -> Connection:
        body = b"%b%b]}" % (self._head, b",".join([entry.body for _, entry in batch]))
        failures = 0
        while not self._is_closed and not all(attempt.is_over for attempt, _ in batch):
            if connection.endpoint is not self._nodes.current:
                connection.close()
                connection = Connection(self._nodes.current)
            try:
                self._apply(batch, _exchange(connection, body, len(batch)))
                self._nodes.succeeded()
                break
            except Error as error:
                if isinstance(error, ApiError) and error.status in (400, 413, 422):
                    return self._isolate(connection, batch, error)
                if not is_retryable(error):
                    raise
                pause = self._nodes.failed(connection.endpoint, error)
                time.sleep(max(pause, backoff(failures - 1)) if failures else pause)
                failures += 1
        return connection

    def _isolate(self, connection: Connection, batch: _Batch, error: ApiError) -> Connection:
        """One function's invalid entry must not fail those of the others."""
        if len(batch) > 1:
            for one in batch:
                connection = self._deliver(connection, [one])
            return connection
        with self._host.lock:
            if not batch[0][0].is_over and not answers.refused(*batch[0], str(error)):
                raise error
        return connection

    def _apply(self, batch: _Batch, replies: list[dict[str, Any]]) -> None:
        with self._host.batching():
            for (attempt, entry), answer in zip(batch, replies, strict=True):
                if attempt.is_over:
                    continue
                if answer["status"] == "later":
                    self._later[attempt] = time.monotonic() + _LATER_SECONDS
                else:
                    answers.apply(self._host.functions[attempt.task["task"]], entry, answer)


def _exchange(connection: Connection, body: bytes, count: int) -> list[dict[str, Any]]:
    data = connection.request("POST", "/work/calls", body, _REQUEST_SECONDS + len(body) // _BYTES_PER_SECOND)
    try:
        replies: list[dict[str, Any]] = from_json(data)["entries"]
        if len(replies) != count:
            raise ValueError(f"{len(replies)} answers to {count} entries")
    except (ValueError, KeyError, TypeError) as error:
        connection.close()
        raise Unreachable(connection.endpoint.route, error) from error
    return replies

"""What an attempt knows about its requests to the model proxy. They do not travel in entries.

An attempt without such requests has no `Traffic`. Unless a method says otherwise, its caller holds the host's lock.
"""

import base64
import hashlib
import secrets
import time
from concurrent.futures import Future
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from .._http.endpoint import path
from . import arrivals
from .scope import Scope

if TYPE_CHECKING:
    from .attempt import Attempt

Exit = Literal["suspend", "release"]
"""How a function leaves its worker: until the node starts it again, or to run from the top at once."""


@dataclass(slots=True)
class Parked:
    """A request that will get no answer. Its caller waits until its scope has ended, so it sees no error."""

    scope: Scope
    exit: Exit | None
    holds_loop: bool
    ended: Future[None]


class Traffic:
    """The key of one run of a function, and its requests. Making it tells the node the key."""

    def __init__(self, attempt: "Attempt") -> None:
        key = secrets.token_hex(16)
        self._token = f"{key}.{_base64(attempt.task['task'])}"
        self._waiters: list[Future[None]] = []
        self.parked: list[Parked] = []
        self.working = 0
        """How many requests wait for the node."""
        self.activity = 0
        """Grows whenever one of them gets further."""
        self.is_exposed = False
        """Whether the program has the address, and so may send requests that the SDK does not see."""
        self.call_ids: set[str] = set()
        """The ids in the answers so far."""
        self.asking: dict[tuple[str, bytes], str] = {}
        """By scope and body: the id of the latest request, until its answer begins."""
        self.lacks_ids = False
        """Whether an answer may have had a call without an id of its own."""
        self.state_tools: dict[str, bool] = {}
        """For the tools of installed packages: whether each call so far has worked on the state of its graph."""
        self.requests = self.request_bytes = self.largest_request = 0
        """Of the requests that a replay would send again."""
        attempt.outbox.tell_passed()
        attempt.outbox.notes["proxy"] = {
            "key_sha256": hashlib.sha256(key.encode()).hexdigest(),
            "started_ms": int(attempt.progress.started_at * 1000),
            "utc_offset_s": time.localtime().tm_gmtoff,
            "exact": attempt.definition.match == "exact",
            **({"conversation": True} if attempt.has_rules and attempt.definition.match == "conversation" else {}),
        }

    @staticmethod
    def of(attempt: "Attempt") -> "Traffic":
        """The traffic of an attempt, which is made at the first need."""
        attempt.traffic = attempt.traffic or Traffic(attempt)
        return attempt.traffic

    def count(self, scope: Scope, size: int) -> None:
        """Notes a request with a body of this size."""
        if not scope.id:
            self.requests += 1
            self.request_bytes += size
            self.largest_request = max(self.largest_request, size)

    def address(self, scope: Scope) -> str:
        """The path below /api/v1 for the requests of a scope. It needs no lock."""
        return path("proxy", self._token, _base64(scope.id) or "-")

    def durable(self, attempt: "Attempt", is_blocking: bool) -> Future[None] | None:
        """Sends all that a request could depend on. Returns what to wait for, unless the node has it already."""
        arrivals.flush(attempt)
        if attempt.record.passed:
            attempt.outbox.tell_passed()
        if attempt.is_over or not _is_ahead(attempt):
            return None
        self._waiters.append(waiter := _waiter())
        attempt.push()
        if is_blocking:
            attempt.host.sender.hurry()
        return waiter

    def answered(self, attempt: "Attempt") -> None:
        """Lets the requests go that have waited for an entry."""
        if self._waiters and _is_ahead(attempt):
            attempt.push()
        else:
            self._release_waiters()

    def park(self, scope: Scope, exit: Exit | None, holds_loop: bool) -> Future[None]:
        """Notes a request that cannot go on. The future is done when its scope has ended."""
        self.parked.append(parked := Parked(scope, exit, holds_loop, _waiter()))
        self.release_parked(scope.attempt.is_over)
        return parked.ended

    def release_parked(self, is_over: bool = False) -> None:
        """Lets the parked requests raise whose scope has ended."""
        parked, self.parked = self.parked, []
        for one in parked:
            if is_over or one.scope.is_closed:
                one.ended.set_result(None)
            else:
                self.parked.append(one)

    def abandon(self) -> None:
        """Wakes all requests, which then find that the attempt is over."""
        self._release_waiters()
        self.release_parked(is_over=True)

    def stable_id(self, call_id: object) -> object:
        """A framework invents a random id for a call that has none, which a replay would not repeat. Needs no lock."""
        return None if self.lacks_ids and isinstance(call_id, str) and call_id not in self.call_ids else call_id

    def _release_waiters(self) -> None:
        while self._waiters:
            self._waiters.pop().set_result(None)


def _is_ahead(attempt: "Attempt") -> bool:
    """Whether the function has a key, a value or an output that the node may not have stored."""
    return any(
        part and (part.notes or part.values or any(result.call.is_ahead for result in part.results))
        for part in (attempt.outbox, attempt.exchange.entry)
    )


def _waiter() -> Future[None]:
    waiter = Future[None]()
    # Then a caller that is cancelled leaves it alone.
    waiter.set_running_or_notify_cancel()
    return waiter


def _base64(text: str) -> str:
    return base64.urlsafe_b64encode(text.encode()).decode().rstrip("=")

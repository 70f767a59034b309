"""The order of what reaches a scope from outside of the record: answers of models, and timers of the language.

Ends of calls have their order from the node. An *arrival* that races with anything gets a *note*, which names the last
end that the scope had got before it. Notes are stored as values, and a replay hands the arrivals over at those places.
Callers hold the host's lock.
"""

import math
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from pydantic_core import to_json

from .record import Record
from .scope import Scope

_PATIENCE_SECONDS = 1.0
_LOST_SECONDS = 0.05
_NOTES_PER_VALUE = 1000
# A loop that polls would write a value in each turn, so later notes wait for something that depends on them.
_EAGER_NOTES = 100
_MOST_TIMER_NOTES = 10_000


@dataclass(slots=True, eq=False)
class Arrival:
    """An answer that is complete, or a timer that is set."""

    name: str
    number: int
    """Of a timer, its count among those of its name; of an answer, 0."""
    request: int
    """Of an answer, the count of its request in the scope; of a timer, 0."""
    deliver: Callable[[], None]
    """Is called on the loop, without the lock."""
    is_cancelled: Callable[[], bool]
    is_due: bool = True
    """A timer is not before its time, unless a note says so."""


@dataclass(slots=True)
class Note:
    """The place of an arrival, or of several timers of one name in a row."""

    after: str | None
    """The id of the last call whose end the scope had got."""
    name: str
    number: int
    count: int
    oldest: int
    """The oldest request that was open, or else the next one. Those before it have not raced with this arrival."""
    begun: int
    """How many requests the scope had begun."""
    rival: str | bool
    """The id of a call that was open, or else whether a request was. Otherwise it has raced only with timers."""
    seq: float = 0


def value_id(scope_id: str, number: int) -> str:
    """The id of a value with notes."""
    return f"order.{number}:{scope_id}"


class Order:
    """The arrivals and the notes of one scope."""

    def __init__(self, scope: Scope, record: Record) -> None:
        self.scope = scope
        self.begun = 0
        self.requests = set[int]()
        """The requests whose answers the scope has not got."""
        self.unrouted = 0
        """How many requests wait for the node's list of providers, and so have not begun."""
        self._counts: dict[str, int] = {}
        self._timers: list[Arrival] = []
        self._most_timers = 16
        self.unsent: list[Note] = []
        self._noted = deque[Note]()
        self._numbers: dict[str, int] = {}
        """The highest number that a note has for each name."""
        self._waiting: dict[tuple[str, int], Arrival] = {}
        self._values = self._written = 0
        self._progress: object = None
        self._stalled_since = 0.0
        self._patience = _PATIENCE_SECONDS
        while (stored := record.values.get(value_id(scope.id, self._values + 1))) is not None:
            self._values += 1
            self._load(stored, record)

    def is_contended(self, timer: Arrival) -> bool:
        """Whether a timer has to wait for its turn."""
        return self._races(timer) or self._has_others()

    def is_alone(self, request: int) -> bool:
        """Whether the answer to a request has nothing to race with."""
        return self.requests <= {request} and not self._has_others() and not self._has_timers(None)

    def count(self, timer: Arrival) -> None:
        """Gives a timer its number."""
        self._counts[timer.name] = timer.number = self._counts.get(timer.name, 0) + 1
        self._timers.append(timer)
        if len(self._timers) > self._most_timers:
            self._timers = [one for one in self._timers if not one.is_cancelled()]
            self._most_timers = 16 + 2 * len(self._timers)

    @property
    def is_replaying(self) -> bool:
        """Whether it has notes that it has not passed."""
        return bool(self._noted)

    @property
    def is_full(self) -> bool:
        """Whether further timers get no notes."""
        return self._written >= _MOST_TIMER_NOTES

    @property
    def is_eager(self) -> bool:
        """Whether its notes should be sent although nothing depends on them yet."""
        return self._written <= _EAGER_NOTES and any(note.rival for note in self.unsent)

    @property
    def has_due(self) -> bool:
        """Whether an arrival is being held back."""
        return bool(self._waiting and self.due())

    def due(self) -> list[Arrival]:
        """The arrivals that are being held back."""
        return [one for one in self._waiting.values() if one.is_due and not one.is_cancelled()]

    def expects(self, name: str, number: int) -> bool:
        """Whether a note may have a place for this arrival."""
        return bool(self._noted) and number <= self._numbers.get(name, -1)

    def add(self, arrival: Arrival) -> None:
        """Has an arrival wait for its turn."""
        self._waiting[arrival.name, arrival.number] = arrival

    def lets_pass(self, seq: float) -> bool:
        """Whether the end of a call comes before all noted arrivals."""
        return not self._noted or seq <= self._noted[0].seq

    def holds_calls(self, is_asking: bool) -> bool:
        """Whether new calls must wait, since the replay has not passed all arrivals that may come before them."""
        return bool(self._noted) and (is_asking or self.has_due or self._is_due(self._noted[0]))

    def take(self, is_overtaken: bool, is_asking: bool) -> Arrival | None:
        """The arrival whose turn it is. It `is_overtaken` if an end behind the next note waits."""
        for key in [key for key, one in self._waiting.items() if one.is_cancelled()]:
            del self._waiting[key]
        if not self._noted:
            arrival = next((one for one in self._waiting.values() if one.is_due), None)
            if arrival:
                self._note(self._remove(arrival))
            return arrival
        head = self._noted[0]
        arrival = self._waiting.get((head.name, head.number))
        is_due = self._is_due(head) and head.rival not in self.scope.attempt.record.unreached
        # A request that a timer has cut off has to reach the node first, or a later one would get its answer.
        if arrival and (is_overtaken or is_due) and not (arrival.number and is_asking):
            self._pass_head()
            return self._remove(arrival)
        for arrival in self._waiting.values():
            is_earlier = 0 < arrival.request < head.oldest and not self.expects(arrival.name, 0)
            if arrival.is_due and (is_earlier or (arrival.number and self._has_no_place(arrival))):
                return self._remove(arrival)
        return None

    def is_stalled(self, is_holding: bool, is_asking: bool, progress: object, now: float) -> bool:
        """Whether the next note has held the scope up for too long."""
        head = self._noted[0] if self._noted else None
        is_present = head is not None and (head.name, head.number) in self._waiting
        progress = (progress, head and (head.name, head.number))
        # A request that waits for the list of providers is on its way, too.
        is_asking = is_asking or self.unrouted > 0
        if not head or not (is_holding or self.has_due) or progress != self._progress or (is_asking and not is_present):
            self._progress, self._stalled_since = progress, now
            return False
        return now >= self._stalled_since + self._patience

    def give_up(self) -> Arrival | Note:
        """Passes the next note. Returns its arrival, or the note if the replay has not met that."""
        head, self._patience = self._noted[0], _LOST_SECONDS
        if arrival := self._waiting.get((head.name, head.number)):
            self._pass_head()
            return self._remove(arrival)
        return self._noted.popleft()

    def flush(self, record: Record) -> list[bytes]:
        """The values for the notes that have not been sent."""
        values: list[bytes] = []
        while self.unsent:
            notes, self.unsent = self.unsent[:_NOTES_PER_VALUE], self.unsent[_NOTES_PER_VALUE:]
            self._values += 1
            id = value_id(self.scope.id, self._values)
            rows = [[one.after, one.name, one.number, one.count, one.oldest, one.begun, one.rival] for one in notes]
            record.update(value := {"id": id, "value": rows})
            values.append(to_json(value | {"parent": self.scope.id} if self.scope.id else value))
        return values

    def _has_others(self) -> bool:
        """A function that is watched may still be running on what it has got last."""
        attempt = self.scope.attempt
        return bool(self.scope.open or self._noted or self._waiting) or attempt in attempt.host.idle.watched

    def _races(self, arrival: Arrival) -> bool:
        """Timers alone race only in the function itself. The next attempt of a step is meant to wait anew."""
        if self.scope.open or self.requests - {arrival.request} or (self.unrouted and arrival.number):
            return True
        return not (self.scope.id and arrival.number) and self._has_timers(arrival)

    def _has_no_place(self, timer: Arrival) -> bool:
        """A timer that races with nothing has no note, unless its rival is only late in this attempt."""
        if self._races(timer):
            return False
        return not any(one.name == timer.name and 0 <= timer.number - one.number < one.count for one in self._noted)

    def _has_timers(self, beside: Arrival | None) -> bool:
        return any(one is not beside and not one.is_cancelled() for one in reversed(self._timers))

    def _load(self, rows: list[list[Any]], record: Record) -> None:
        for row in rows:
            note = Note(*row)
            self._written += 1
            # After a retry of the run, the end before it may be gone, and with it the place.
            if (seq := record.unreached.get(note.after, {}).get("seq") if note.after else 0) is not None:
                note.seq = seq
                self._noted.append(note)
                self._numbers[note.name] = max(self._numbers.get(note.name, 0), note.number + note.count - 1)

    def _is_due(self, note: Note) -> bool:
        last = self.scope.last
        seq = 0 if not last else math.inf if last.seq is None else last.seq
        return seq >= note.seq and self.begun >= note.begun

    def _pass_head(self) -> None:
        head = self._noted[0]
        head.number, head.count = head.number + 1, head.count - 1
        if not head.count:
            self._noted.popleft()

    def _remove(self, arrival: Arrival) -> Arrival:
        del self._waiting[arrival.name, arrival.number]
        self.requests.discard(arrival.request)
        return arrival

    def _note(self, arrival: Arrival) -> None:
        if not self._races(arrival) or (arrival.number and self.is_full):
            return
        oldest = min([*self.requests, arrival.request or self.begun + 1])
        rival = next((call.id for call in self.scope.open), bool(self.requests or self.unrouted))
        note = Note(self.scope.last and self.scope.last.id, arrival.name, arrival.number, 1, oldest, self.begun, rival)
        last = self.unsent[-1] if self.unsent else None
        if last and note == replace(last, number=last.number + last.count, count=1):
            last.count += 1
        else:
            self.unsent.append(note)
            self._written += 1

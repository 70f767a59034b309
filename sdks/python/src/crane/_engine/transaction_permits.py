"""Bounds the connections that this process has open to each database. Whoever wants one queues for a permit.

Only a connection can tell which database a function or a pool leads to. Until then, a permit passes two queues that
admit one at a time: that of its source, and that of all unknown sources. So many sources of one database do not all
connect at once, and the calls of a source that never answers do not fill the queue of the others.

Each permit expires, so that code which hangs blocks nobody for ever. No other lock is taken under the one here.
"""

import asyncio
import math
import os
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Generator, Hashable
from concurrent import futures
from contextlib import contextmanager

from .._support.detached import start_timer

_VARIABLE = "CRANE_MAX_CONNECTIONS"
_DEFAULT_LIMIT = 8
_UNKNOWN_SECONDS = 2.0
_POLL_SECONDS = 0.25
_LONGEST_TIMER_SECONDS = 60.0
_UNKNOWN = object()


class Source:
    """A way to get connections. It opens one only while its database has fewer than `limit` from this process."""

    def __init__(self, what: str, limit: object = None, database: Hashable | None = None) -> None:
        name = f"max_connections of {what}"
        if limit is None:
            name, text = _VARIABLE, os.environ.get(_VARIABLE) or str(_DEFAULT_LIMIT)
            limit = int(text) if text.isdecimal() else text
        if type(limit) is not int or limit < 1:
            raise ValueError(f"invalid {name}: {limit!r}; use a whole number of at least 1")
        self.limit = limit
        self.database = database
        """Equal for all sources of one database, once it is known."""


class Permit:
    """The right to one connection, for `seconds` from its grant or its renewal. Any thread may use it."""

    def __init__(self, source: Source, seconds: float, *, is_urgent: bool = False, is_forced: bool = False) -> None:
        """One that `is_urgent` goes to the head of its queue. One that `is_forced` counts, but never waits."""
        self.source = source
        self.seconds = seconds
        self.is_urgent = is_urgent or is_forced
        self.is_forced = is_forced
        self.on_grant: Callable[[], object] | None = None
        self.keys: list[Hashable] = []
        """The queues in which it waits or counts."""
        self._asides = 0

    @property
    def is_waiting(self) -> bool:
        """Whether it is requested, and neither granted nor released."""
        return self.on_grant is not None

    def request(self, on_grant: Callable[[], object]) -> bool:
        """Returns whether it is granted at once. Otherwise any thread calls `on_grant` later, which must not block."""
        with _lock:
            self.on_grant = on_grant
            granted = _advance([*_leave(self), _join(self, self.source.database or self.source)])
            if is_granted := not self.is_waiting:
                granted.remove(on_grant)
        _notify(granted)
        return is_granted

    async def wait(self, is_async: bool, is_over: Callable[[], bool]) -> None:
        """Requests it, and returns when it is granted or of no use. Suspends only if `is_async`."""
        granted = futures.Future[None]()
        if self.request(lambda: granted.set_result(None)):
            return
        awaited = asyncio.wrap_future(granted) if is_async else None
        while not granted.done() and not is_over():
            if awaited:
                await asyncio.wait([awaited], timeout=_POLL_SECONDS)
            else:
                futures.wait([granted], _POLL_SECONDS)

    def identify(self, database: Hashable) -> bool:
        """Notes where its connection has led. Returns false if that database has no room, and it must queue again."""
        with _lock:
            self.source.database = database
            keys, queue = _leave(self), _queues.setdefault(database, _Queue())
            if has_room := self.is_forced or len(queue.holders) < self.source.limit:
                self.keys.append(database)
                queue.holders[self] = time.monotonic() + self.seconds
            self.is_urgent = True
            granted = _advance(keys)
        _notify(granted)
        return has_room

    @property
    def is_identified(self) -> bool:
        """Whether it counts for a known database."""
        return self.source.database in self.keys

    def renew(self) -> None:
        """Lets its time begin anew."""
        with _lock:
            if (queue := _queues.get(self.source.database)) and self in queue.holders:
                queue.holders[self] = time.monotonic() + self.seconds

    @contextmanager
    def aside(self) -> Generator[None, None, None]:
        """It does not count while its holder waits for a run, which may need a permit. Then it counts again at once."""
        with _lock:
            self._asides += 1
            if queue := _queues.get(self.source.database):
                queue.holders.pop(self, None)
            granted = _advance([self.source.database])
        _notify(granted)
        try:
            yield
        finally:
            with _lock:
                self._asides -= 1
                if not self._asides and self.is_identified and not self.is_waiting:
                    _queues.setdefault(self.source.database, _Queue()).holders[self] = time.monotonic() + self.seconds

    def release(self) -> None:
        """Gives it back, or ends its wait. A second call does nothing."""
        with _lock:
            self.on_grant = None
            granted = _advance(_leave(self))
        _notify(granted)


class _Queue:
    def __init__(self) -> None:
        self.holders: dict[Permit, float] = {}
        """When each expires."""
        self.waiting = OrderedDict[Permit, None]()
        self._timer: threading.Timer | None = None
        self._due = math.inf

    def admit(self, key: Hashable) -> Permit | None:
        """Takes the first permit out of the queue, if there is room for it."""
        if not (first := next(iter(self.waiting), None)):
            return None
        limit = first.source.limit if key == first.source.database else 1
        if len(self.holders) >= limit and not first.is_forced:
            now = time.monotonic()
            self.holders = {one: end for one, end in self.holders.items() if end > now}
            if len(self.holders) >= limit:
                self._wake_at(min(now + _LONGEST_TIMER_SECONDS, *self.holders.values()), key)
                return None
        del self.waiting[first]
        return first

    def stop_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
        self._timer, self._due = None, math.inf

    def _wake_at(self, due: float, key: Hashable) -> None:
        if due < self._due:
            self.stop_timer()
            self._timer, self._due = start_timer(due - time.monotonic(), self._wake, key), due

    def _wake(self, key: Hashable) -> None:
        with _lock:
            self.stop_timer()
            granted = _advance([key])
        _notify(granted)


_lock = threading.Lock()
_queues: dict[Hashable, _Queue] = {}


def _join(permit: Permit, key: Hashable) -> Hashable:
    waiting = _queues.setdefault(key, _Queue()).waiting
    waiting[permit] = None
    waiting.move_to_end(permit, last=not permit.is_urgent)
    permit.keys.append(key)
    return key


def _leave(permit: Permit) -> list[Hashable]:
    keys, permit.keys = permit.keys, []
    for key in keys:
        if queue := _queues.get(key):
            queue.holders.pop(permit, None)
            queue.waiting.pop(permit, None)
    return keys


def _advance(keys: list[Hashable]) -> list[Callable[[], object]]:
    """Moves these queues on, and those that change by it. Returns `on_grant` of the permits that are granted."""
    granted: list[Callable[[], object]] = []
    while keys:
        if not (queue := _queues.get(key := keys.pop())):
            continue
        while permit := queue.admit(key):
            database = permit.source.database
            if database and key != database:
                keys += [*_leave(permit), _join(permit, database)]
                continue
            queue.holders[permit] = time.monotonic() + (permit.seconds if database else _UNKNOWN_SECONDS)
            if key is permit.source:
                keys.append(_join(permit, _UNKNOWN))
            elif permit.on_grant:
                granted.append(permit.on_grant)
                permit.on_grant = None
        if not queue.holders and not queue.waiting:
            _queues.pop(key).stop_timer()
    return granted


def _notify(granted: list[Callable[[], object]]) -> None:
    for on_grant in granted:
        on_grant()


def _forget() -> None:
    """A child that was forked has none of the threads that hold permits."""
    global _lock, _queues
    _lock, _queues = threading.Lock(), {}


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget)

"""Django keeps a database connection for each thread, and closes it after a request. Steps and workflows have threads
but no requests, so the connections that they open are closed here. Without Django, nothing happens.
"""

import importlib
import os
import sys
import threading
import time
from collections.abc import Collection, Generator
from contextlib import contextmanager, suppress
from typing import Any

from .._engine.scope import current, running_loop
from .._protocol.tool_context import is_in_tool

_MOST_YOUNG = 12
_YOUNG_SECONDS = 2.0


class _Burst:
    """Hundreds of workflows may begin at once, and would each connect. So only a few of their connections may be young.

    Older ones do not count, so that slow steps delay others only a little, and never wait for each other.
    """

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._young: dict[object, float] = {}

    def enter(self, connection: object) -> None:
        with self._changed:
            self._young.pop(connection, None)
            while len(self._young) >= _MOST_YOUNG:
                oldest, since = next(iter(self._young.items()))
                if (left := since + _YOUNG_SECONDS - time.monotonic()) > 0:
                    self._changed.wait(left)
                else:
                    del self._young[oldest]
            self._young[connection] = time.monotonic()

    def leave(self, connection: object) -> None:
        with self._changed:
            if self._young.pop(connection, None):
                self._changed.notify()


class _Opened(threading.local):
    def __init__(self) -> None:
        self.connections: set[Any] = set()
        """The connections that steps, tools and workflows have opened in this thread."""


_burst, _opened = _Burst(), _Opened()


def is_loaded() -> bool:
    """Whether the program uses Django's databases."""
    return "django.db.transaction" in sys.modules


@contextmanager
def request() -> Generator[None, None, None]:
    """Closes the connections that a block opens in this thread, and those that it leaves broken."""
    earlier = {one for one in _opened.connections if one.connection is not None}
    try:
        yield
    finally:
        _release(earlier)


@contextmanager
def async_request() -> Generator[None, None, None]:
    """Releases connections after a block of async code, whose queries all share one thread, and so one connection."""
    try:
        yield
    finally:
        if is_loaded():
            # The interpreter may be shutting down.
            with suppress(RuntimeError):
                importlib.import_module("asgiref.sync").SyncToAsync.single_thread_executor.submit(rest)


def rest() -> None:
    """Closes the connections of this thread before it waits, except for those that its code may be in the middle of."""
    if _opened.connections:
        _release([one for one in _opened.connections if one.vendor == "sqlite" or _is_busy(one)])


def is_in_task() -> bool:
    """Whether the calling code is that of a tool, a step or a workflow."""
    return is_in_tool.get() or current.get() is not None


def on_connect(connection: Any, /) -> None:
    """Notes a connection that is about to be opened, and delays it in a burst."""
    _opened.connections.add(connection)
    has_own_limit = connection.vendor == "sqlite" or connection.settings_dict["OPTIONS"].get("pool")
    if current.get() and not has_own_limit and not running_loop():
        _burst.enter(connection)


def _is_busy(connection: Any) -> bool:
    """Whether it is in a transaction, or has made a cursor for `QuerySet.iterator`."""
    return _is_in_transaction(connection) or bool(getattr(connection, "_named_cursor_idx", 0))


def _is_in_transaction(connection: Any) -> bool:
    return connection.in_atomic_block or connection.autocommit != connection.settings_dict["AUTOCOMMIT"]


def _release(kept: Collection[Any]) -> None:
    one: Any
    for one in list(_opened.connections):
        if one not in kept or _is_broken(one):
            _opened.connections.discard(one)
            one._named_cursor_idx = 0
            # The step has had its effect, and must not fail because of its connection.
            with suppress(Exception):
                one.close()
            _burst.leave(one)


def _is_broken(connection: Any) -> bool:
    is_doubted = connection.errors_occurred and connection.connection is not None
    return is_doubted and not _is_in_transaction(connection) and not connection.is_usable()


def _forget() -> None:
    """A child that was forked must not close its parent's connections."""
    global _burst, _opened
    _burst, _opened = _Burst(), _Opened()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget)

"""Django keeps a database connection for each thread, and closes it after a request. Steps and workflows have threads
but no requests, so the connections that they open are closed here. Without Django, nothing happens.
"""

import importlib
import os
import sys
from collections.abc import Collection, Generator
from contextlib import contextmanager, suppress
from typing import Any

from .._engine.scope import current, running_loop
from .._engine.transaction_permits import Permit, Source
from .._protocol.tool_context import is_in_tool
from .._support.blocking import finish
from .._support.greenlets import PerThread

# Older connections do not count, so that slow steps delay others only a little, and never wait for each other.
_PERMIT_SECONDS = 2.0


class _Opened:
    def __init__(self) -> None:
        self.connections: set[Any] = set()
        """The connections that steps, tools and workflows have opened in this thread."""
        self.permits: dict[Any, Permit] = {}


_opened = PerThread(_Opened)


def is_loaded() -> bool:
    """Whether the program uses Django's databases."""
    return "django.db.transaction" in sys.modules


@contextmanager
def request() -> Generator[None, None, None]:
    """Closes the connections that a block opens in this thread, and those that it leaves broken."""
    earlier = {one for one in _opened.get().connections if one.connection is not None}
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
    if _opened.get().connections:
        _release([one for one in _opened.get().connections if one.vendor == "sqlite" or _is_busy(one)])


def is_in_task() -> bool:
    """Whether the calling code is that of a tool, a step or a workflow."""
    return is_in_tool.get() or current.get() is not None


def on_connect(connection: Any, /) -> None:
    """Notes a connection that is about to be opened, and waits for its permit. A transaction has one already."""
    _opened.get().connections.add(connection)
    has_own_limit = connection.vendor == "sqlite" or connection.settings_dict["OPTIONS"].get("pool")
    scope = current.get()
    if scope and not scope.permit and not has_own_limit and not running_loop():
        source = Source("Django", database=(__name__, connection.alias))
        permit = _opened.get().permits.setdefault(connection, Permit(source, _PERMIT_SECONDS))
        finish(permit.wait(False, lambda: scope.is_closed))


def _is_busy(connection: Any) -> bool:
    """Whether it is in a transaction, or has made a cursor for `QuerySet.iterator`."""
    return _is_in_transaction(connection) or bool(getattr(connection, "_named_cursor_idx", 0))


def _is_in_transaction(connection: Any) -> bool:
    return connection.in_atomic_block or connection.autocommit != connection.settings_dict["AUTOCOMMIT"]


def _release(kept: Collection[Any]) -> None:
    one: Any
    for one in list(_opened.get().connections):
        if one not in kept or _is_broken(one):
            _opened.get().connections.discard(one)
            one._named_cursor_idx = 0
            # The step has had its effect, and must not fail because of its connection.
            with suppress(Exception):
                one.close()
            if permit := _opened.get().permits.pop(one, None):
                permit.release()


def _is_broken(connection: Any) -> bool:
    is_doubted = connection.errors_occurred and connection.connection is not None
    return is_doubted and not _is_in_transaction(connection) and not connection.is_usable()


def _forget() -> None:
    """A child that was forked must not close its parent's connections."""
    global _opened
    _opened = PerThread(_Opened)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget)

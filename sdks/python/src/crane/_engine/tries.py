"""The try of a transaction that the calling code belongs to.

A transaction's function runs again after each rollback, and only its own writes are taken back. What it does beside
them finds the try here: requests to Crane, and statements on other connections.
"""

import logging
import threading
from collections import Counter
from collections.abc import Generator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from typing import Any

from .._http.long_waits import observer
from .._support import frames
from . import warnings
from .scope import current
from .transaction_permits import Permit
from .transaction_table import Row

log = logging.getLogger("crane")

current_try = ContextVar["Try | None"]("crane_try", default=None)
"""Set in a transaction's function, and in the tasks, threads and jobs that it starts, even if those outlive it."""


class Try:
    """One call of a transaction's function."""

    def __init__(self, row: Row, driver: object, permit: Permit) -> None:
        self.what = row.what
        self.reference = row.reference
        self.scope = current.get()
        """The attempt of the step. An undo has none."""
        self.driver = driver
        """The driver's connection that has the transaction, until the function ends."""
        self.permit = permit
        self._counts = Counter[str]()
        self._warned: set[str] = set()
        self._lock = threading.Lock()

    def numbered(self, name: str) -> str:
        """The name of a request, with its number among the equal ones of this try."""
        with self._lock:
            self._counts[name] += 1
            return f"{name}.{self._counts[name]}"

    def warn(self, kind: warnings.Kind, action: str, advice: str, place: str | None = None) -> None:
        """Warns of what the function does, once for each place. An undo can only log that."""
        if self.scope and self.scope.is_closed:
            return
        message = f"{self.what} {action} at {place or frames.users_place()}, {advice}"
        if message not in self._warned:
            self._warned.add(message)
            if self.scope:
                warnings.warn(self.scope, kind, message)
            else:
                log.warning("%s", message)


@contextmanager
def in_try(row: Row, driver: object, permit: Permit) -> Generator[None, None, None]:
    """Surrounds a call of the function, whose transaction is on the connection `driver`."""
    token = current_try.set(own := Try(row, driver, permit))
    try:
        yield
    finally:
        own.driver = None
        current_try.reset(token)


def _around_wait() -> AbstractContextManager[None]:
    own = current_try.get()
    return own.permit.aside() if own and own.driver else nullcontext()


observer.around_wait = _around_wait


def carry(work: Any, /) -> None:
    """Lets the method `run` of a new thread or a pool's job belong to the calling try. Neither inherits a context."""
    own, method = current_try.get(), work.run

    def run(*args: object) -> Any:
        token = current_try.set(own)
        try:
            # Otherwise the two would keep each other in memory.
            del work.run
            return method(*args)
        finally:
            current_try.reset(token)

    work.run = run

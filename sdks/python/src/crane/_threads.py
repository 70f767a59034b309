"""Threads for blocking calls. Unlike those of `ThreadPoolExecutor`, one that hangs lets the process exit."""

import asyncio
import contextvars
import queue
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeVar

T = TypeVar("T")
_Outcome = tuple[Any, BaseException | None]


class Threads:
    """A pool that grows to the number of simultaneous calls. Only the event loop's thread may use it."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._calls: queue.SimpleQueue[tuple[Callable[[], object], asyncio.Future[_Outcome]] | None] = (
            queue.SimpleQueue()
        )
        self._started: int = 0
        self._busy: int = 0

    async def run(self, function: Callable[[], T]) -> T:
        """Calls a function in a thread, with the caller's context variables."""
        if self._busy == self._started:
            threading.Thread(target=self._work, name="crane-tool", daemon=True).start()
            self._started += 1
        self._busy += 1
        future: asyncio.Future[_Outcome] = self._loop.create_future()
        variables = contextvars.copy_context()
        self._calls.put((lambda: variables.run(function), future))
        value, error = await future
        if error is not None:
            raise error
        return value

    def close(self) -> None:
        """Lets each thread end after its current call."""
        for _ in range(self._started):
            self._calls.put(None)

    def _work(self) -> None:
        while call := self._calls.get():
            self._call(*call)
            # An idle thread must not keep a large input or output alive.
            del call

    def _call(self, function: Callable[[], object], future: asyncio.Future[_Outcome]) -> None:
        try:
            outcome = (function(), None)
        except BaseException as error:
            outcome = (None, error)
        # The loop is closed if the worker has ended meanwhile.
        with suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._settle, future, outcome)

    def _settle(self, future: asyncio.Future[_Outcome], outcome: _Outcome) -> None:
        self._busy -= 1
        if not future.done():
            future.set_result(outcome)

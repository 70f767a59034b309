"""Threads for all that blocks: tools, functions and steps without `async`, and the worker's own transfers."""

import asyncio
import contextvars
import queue
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeVar

from .detached import start_thread

T = TypeVar("T")
_Outcome = tuple[Any, BaseException | None]

_IDLE_SECONDS = 30


class ThreadPool:
    """Grows to the number of simultaneous jobs, and shrinks again. Unlike in `ThreadPoolExecutor`, one that hangs
    lets the process exit.
    """

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[tuple[Callable[..., object], tuple[Any, ...]] | None] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._idle = 0
        self._is_closed = False

    def submit(self, job: Callable[..., object], *args: Any) -> None:
        """Runs a job, which must not raise, in a thread. Any thread may call it."""
        with self._lock:
            has_thread = self._idle > 0
            self._idle -= has_thread
        self._jobs.put((job, args))
        if not has_thread:
            start_thread("crane-tool", self._work)

    async def run(self, function: Callable[[], T]) -> T:
        """Calls a function in a thread, with the caller's context variables."""
        future: asyncio.Future[_Outcome] = asyncio.get_running_loop().create_future()
        self.submit(contextvars.copy_context().run, _call, function, future)
        value, error = await future
        if error is not None:
            raise error
        return value

    def close(self) -> None:
        """Lets each thread end after its job."""
        with self._lock:
            self._is_closed = True
            for _ in range(self._idle):
                self._jobs.put(None)
            self._idle = 0

    def _work(self) -> None:
        while job := self._next():
            job[0](*job[1])
            # An idle thread must not keep a large input or output alive.
            del job
            with self._lock:
                if self._is_closed:
                    return
                self._idle += 1

    def _next(self) -> tuple[Callable[..., object], tuple[Any, ...]] | None:
        while True:
            try:
                return self._jobs.get(timeout=_IDLE_SECONDS)
            except queue.Empty:
                with self._lock:
                    # Otherwise a job that counts on this thread is about to arrive.
                    if self._idle:
                        self._idle -= 1
                        return None


def _call(function: Callable[[], object], future: asyncio.Future[_Outcome]) -> None:
    try:
        outcome = (function(), None)
    except BaseException as error:
        outcome = (None, error)
    # The loop is closed if the worker has ended meanwhile.
    with suppress(RuntimeError):
        future.get_loop().call_soon_threadsafe(lambda: future.done() or future.set_result(outcome))

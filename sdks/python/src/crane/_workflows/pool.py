"""Threads for functions and steps without `async`. Unlike `_threads.Threads`, it does not need the event loop."""

import queue
import threading
from collections.abc import Callable
from typing import Any

_IDLE_SECONDS = 30


class Pool:
    """Grows to the number of simultaneous jobs, and shrinks again. A job that hangs lets the process exit."""

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[tuple[Callable[..., object], tuple[Any, ...]] | None] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._idle = 0
        self._is_closed = False

    def submit(self, job: Callable[..., object], *args: Any) -> None:
        """Runs a job, which must not raise, in a thread."""
        with self._lock:
            has_thread = self._idle > 0
            self._idle -= has_thread
        self._jobs.put((job, args))
        if not has_thread:
            threading.Thread(target=self._work, name="crane-workflow", daemon=True).start()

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

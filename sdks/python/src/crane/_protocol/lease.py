"""What a worker knows about its lease, so that it begins nothing which the node may have given up.

The node keeps a task for one lease after it has handed the task out, and after each later request. A worker does not
know when either happened, since a response can lie in a buffer while the process is paused. So it counts from when it
*sent* a request that was answered.
"""

import functools
import math
import sys
import time
from collections.abc import Callable

_HEARTBEATS = 3

now: Callable[[], float] = time.monotonic
"""Seconds on a clock that also runs while the machine is suspended. On Linux and macOS, `time.monotonic` does not."""
if sys.platform == "linux":
    now = functools.partial(time.clock_gettime, time.CLOCK_BOOTTIME)
elif sys.platform == "darwin":
    now = functools.partial(time.clock_gettime, time.CLOCK_MONOTONIC)


class Lease:
    """The lease of one session. The session renews it under its lock, and any thread may ask."""

    def __init__(self) -> None:
        self._length = 0.0
        self._renewed_at = -math.inf
        """When the last request was sent that the node has answered."""
        self._resumed_at = -math.inf
        """When a response last came too late to prove that the lease had lasted."""

    def renew(self, sent_at: float, heartbeat: float) -> None:
        """Notes the response to a request that was sent at `sent_at`."""
        self._length, answered_at = _HEARTBEATS * heartbeat, now()
        if answered_at >= self._renewed_at + self._length:
            self._resumed_at = answered_at
        self._renewed_at = max(self._renewed_at, sent_at)

    def covers(self, asked_at: float) -> bool:
        """Whether the lease has certainly not run out for work whose request was sent at `asked_at`."""
        at, until = now(), asked_at + self._length
        # These are read in the opposite order of `renew`, so that a renewal never shows without the gap before it.
        return at < until or (at < self._renewed_at + self._length and self._resumed_at < until)

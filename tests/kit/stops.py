"""Named points in a fake model or tool, at which a test can hold the agent that calls it."""

import threading
from collections import Counter
from typing import Any


class Stops:
    """The points of one agent. `has_stopped` is set once it has reached `stop_at`."""

    def __init__(self, stop_at: str = "") -> None:
        self.points: dict[str, Any] = {}
        """The points that were reached, with what the agent has said there. A repeated name gets a number."""
        self.stop_at = stop_at
        self.has_stopped = threading.Event()
        self.may_continue = threading.Event()
        self.lock = threading.Lock()
        self._visits = Counter[str]()

    def reach(self, point: str, data: object = None) -> None:
        """Notes a point. At `stop_at`, blocks until the test lets the agent continue."""
        with self.lock:
            self._visits[point] += 1
            if self._visits[point] > 1:
                point = f"{point} {self._visits[point]}"
            self.points[point] = data
            stops, gate = point == self.stop_at, self.may_continue
            if stops:
                self.has_stopped.set()
        if stops:
            gate.wait()

    def move_stop(self, point: str) -> None:
        """Lets the agent continue to another point."""
        with self.lock:
            if point != self.stop_at:
                self.may_continue.set()
                self.stop_at, self.has_stopped, self.may_continue = point, threading.Event(), threading.Event()

"""A worker begins nothing whose lease may have run out while it was paused. See apps/paying.py.

The node's lease outlasts each test, and the proxy tells the worker of a short one. It pauses the worker before the
response that brings the call, which therefore lies in the worker's socket when that wakes up.
"""

import os
import signal
import threading
import time
from collections.abc import Iterator
from typing import Any

import pytest

from proxy import Exchange, Proxy
from workflows.sites import Case, Site, until

HEARTBEAT_MS = 300
LEASE_SECONDS = 3 * HEARTBEAT_MS / 1000


class Pause:
    """Stops the worker when it is first given the call `way`, and counts how often it is given that call."""

    def __init__(self, site: Site, proxy: Proxy) -> None:
        self.way = ""
        self.deliveries = 0
        self._has_stopped = threading.Event()
        proxy.drops, proxy.after_entries = self._see_exchange, self._see_answers
        self._pid = site.spawn("paying", proxy.url, app="paying", grace_ms=0).pid

    def outlast_lease(self) -> None:
        until(self._has_stopped.is_set)
        time.sleep(LEASE_SECONDS + 0.1)

    def end(self) -> None:
        os.kill(self._pid, signal.SIGCONT)

    def _see_exchange(self, exchange: Exchange) -> bool:
        exchange.response["heartbeat_ms"] = HEARTBEAT_MS
        # A worker must not depend on being told to stop, which may come too late.
        exchange.response["stop"] = []
        if self.way == "tool" and any(task["tool"] == "tool" for task in exchange.response.get("tasks", ())):
            self._deliver()
        return False

    def _see_answers(self, _: object, answers: list[dict[str, Any]]) -> None:
        if self.way == "step" and any(answer.get("start") for answer in answers):
            self._deliver()

    def _deliver(self) -> None:
        self.deliveries += 1
        if not self._has_stopped.is_set():
            os.kill(self._pid, signal.SIGSTOP)
            os.waitpid(self._pid, os.WUNTRACED)
            self._has_stopped.set()


@pytest.fixture
def pause(site: Site) -> Iterator[Pause]:
    with Proxy(site.server.url) as proxy:
        yield Pause(site, proxy)


def submit(site: Site, way: str) -> Case:
    case = site.submit("paying", {"way": way, "receipt": "r-1", "timeout": "300s"})
    case.open("return")
    return case


@pytest.mark.parametrize("way", ["tool", "step"])
def test_a_woken_worker_does_not_begin_a_call_that_was_given_up(site: Site, pause: Pause, way: str):
    pause.way = way
    given_up = submit(site, way)
    pause.outlast_lease()
    given_up.cancel()
    given_up.end("cancelled")
    pause.end()
    later = submit(site, way)
    assert (later.result(), later.effects(), given_up.effects()) == ("r-1", ["pay:begun"], [])


@pytest.mark.parametrize("way", ["tool", "step"])
def test_a_woken_worker_begins_a_call_once_the_node_gives_it_again(site: Site, pause: Pause, way: str):
    pause.way = way
    case = submit(site, way)
    pause.outlast_lease()
    pause.end()
    assert (case.result(), case.effects()) == ("r-1", ["pay:begun"])
    assert pause.deliveries > 1

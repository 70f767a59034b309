"""Lets the `timeout` of a call run out. A node skips only timers, so its time of day has to jump instead."""

import os
import tempfile
from contextlib import ExitStack, closing
from pathlib import Path
from unittest.mock import patch

from kit import eventually
from kit.clock import Clock

import crane
from workflows.sites import Site, ask

JUMP_SECONDS = 150
"""A node follows a jump of over a minute at once. A worker's lease and an undo's wait are twice as long."""


class NodeClock:
    """A node, and the time of day that only it sees."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        """Starts the node, which `stack` ends."""
        folder.mkdir()
        self.server = crane.testing.Server(folder)
        self._clock = Clock(folder / "clock")
        self._ahead = 0
        stack.callback(self.server.kill)
        with patch.dict(os.environ, self._clock.variables):
            self.server.start()

    def jump(self) -> None:
        """Returns when each timeout of `JUMP_SECONDS` that has begun is over."""
        url, plan = self.server.url, {"steps": [{"id": "witness", "wait": f"{JUMP_SECONDS}s"}]}
        path = f"/runs/{ask(url, 'POST', '/runs', {'plan': plan})[1]['run_id']}"
        eventually(lambda: ask(url, "GET", path)[1]["status"] == "waiting")
        self._ahead += JUMP_SECONDS
        self._clock.set(self._ahead)
        eventually(lambda: ask(url, "GET", path)[1]["status"] == "completed")


def open_site(language: str, stack: ExitStack) -> tuple[Site, NodeClock]:
    """A site on a node of its own, which `stack` ends."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="crane-oracle-")))
    clock = NodeClock(folder / "node", stack)
    return stack.enter_context(closing(Site(language, folder, clock.server))), clock

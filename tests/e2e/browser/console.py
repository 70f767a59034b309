"""A node without tokens or workers, whose model and whose one web service the test controls."""

import queue
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from threading import Event
from typing import Any

from kit import PATIENCE, Model, Node, Reply, Response, Server
from kit.browser import Browser

NOWHERE = "/nowhere"
"""An address at which the console shows none of its pages."""
CALLS_LOOPBACK = 'tools.http.allow = ["127.0.0.1"]\n'
RETRY_TOMORROW = {"max_attempts": 2, "initial": "1d", "max": "1d"}


class Service(Server):
    """Keeps each request waiting until the test has put a response into `responses`."""

    def __init__(self) -> None:
        self.responses = queue.Queue[Response]()
        super().__init__(lambda _: self.responses.get(timeout=PATIENCE))

    def step(self, id: str, **more: object) -> dict[str, object]:
        """Returns a step that calls it."""
        return {"id": id, "tool": "http", "input": {"url": self.url}, "timeout": "10m", **more}


class Studio(Node):
    """Its model gives the `replies` in their order."""

    def __init__(self) -> None:
        self.replies: list[Reply] = []
        self.model = Model(lambda _: self.replies.pop(0))
        super().__init__(settings=CALLS_LOOPBACK + self.model.config(price=(1, 10)), start=False)
        self.resources.enter_context(self.model)

    def start_empty(self) -> None:
        """Starts it without any data, log or request of its earlier life."""
        self.kill()
        if (data := self.folder / "crane-data").exists():
            shutil.rmtree(data)
        self.log_file.write_text("")
        self.model.requests.clear()
        self.start().ready()

    def page(self, address: str) -> str:
        return f"{self.url}/#{address}"

    def start_run(self, **request: object) -> str:
        """Returns the run's path, which is the same in the console and in the API."""
        return f"/runs/{self.api('POST', '/runs', request)['run_id']}"

    def submit(self, name: str, *steps: object, **plan: object) -> str:
        """Starts a run of these steps, and returns its path."""
        return self.start_run(plan={"name": name, "steps": steps, **plan})


def approval(text: str = "Pay?") -> dict[str, Any]:
    return {"id": "ok", "wait": {"approval": text}}


@contextmanager
def paused_text(first: str, rest: str) -> Iterator[Iterator[str]]:
    """Yields the pieces of a reply, which pauses after the first until the block ends."""
    may_continue = Event()

    def pieces() -> Iterator[str]:
        yield first
        may_continue.wait(PATIENCE)
        yield rest

    try:
        yield pieces()
    finally:
        may_continue.set()


def confirm(browser: Browser) -> None:
    """Submits the open dialog, and waits until it has closed."""
    browser.click("dialog [type=submit]")
    browser.until("!document.querySelector('dialog')")

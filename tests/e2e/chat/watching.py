"""A reader of `GET /chat/updates`."""

import time
from collections.abc import Callable
from typing import Any

from kit import Node, bearer
from kit.waiting import PATIENCE
from kit.web_client import connect

CHANGED, COMMENT = b'data: {"type":"changed"}\n\n', b": still here\n\n"


class Updates:
    """An open stream whose first event has been read. It never reconnects."""

    def __init__(self, chat: Any, node: Node | None = None) -> None:
        self.chat, self.connection = chat, connect(node.url if node else chat.url, None)
        self.connection.request("GET", "/chat/updates", headers=bearer(chat.token))
        self.response = self.connection.getresponse()
        assert self.response.status == 200, self.response.read()
        assert self.wait()

    def __enter__(self) -> "Updates":
        return self

    def __exit__(self, *_: object) -> None:
        self.response.close()
        self.connection.close()

    def read(self) -> bytes:
        """The next event or comment, or nothing at the end."""
        block = self.response.readline() + self.response.readline()
        assert block in (CHANGED, COMMENT, b"")
        return block

    def wait(self) -> bool:
        """Waits for an event. Returns False if the stream ends first."""
        deadline = time.monotonic() + PATIENCE
        while (block := self.read()) == COMMENT:
            assert time.monotonic() < deadline, "no update has come"
        return bool(block)

    def until(self, holds: Callable[[], object]) -> None:
        """Looks after each event, and only then."""
        for _ in range(100):
            assert self.wait(), "the stream has ended"
            if holds():
                return
        raise AssertionError("the updates do not bring the change")

    def show(self, *statuses: str) -> None:
        """Waits for the event after which the answers have these statuses."""

        def holds() -> bool:
            answers = [message for message in self.chat.messages() if message["role"] == "assistant"]
            return tuple(answer["metadata"]["status"] for answer in answers) == statuses

        self.until(holds)

    def end(self) -> None:
        """Waits for the end of the stream."""
        assert not all(self.wait() for _ in range(100))


def asking_at(shop: Any, name: str) -> tuple[Any, str]:
    """A chat and its run, which waits for an approval on the node with this name."""
    # A run's id decides where it is.
    for _ in range(60):
        chat = shop.chat("gate", confirm=["go"])
        run = chat.submit("Hello", headers={"idempotency-key": chat.thread["key"]})
        if shop.api("GET", f"/runs/{run}").json()["node"] == name:
            chat.question()
            return chat, run
    raise AssertionError(f"the node {name} gets no runs")

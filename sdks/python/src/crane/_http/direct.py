"""The connection of a session's questions while the event loop uses it, which saves each task two changes of thread.

The loop knows only the good case: a quick response with status 200 that arrives in one piece. For anything else, the
session's thread goes on with the same question where the loop has stopped. Callers hold the session's lock.
"""

import asyncio
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress
from contextvars import Context
from dataclasses import dataclass

from .._protocol.ledger import Batch
from .connection import PIECE_BYTES
from .endpoint import Endpoint
from .response import whole_body


@dataclass(slots=True)
class Question:
    """A request, and how far it has got."""

    batch: Batch
    unsent: bytes
    received: bytes = b""


class Loan:
    """Has the loop call `on_readable`. It has a copy of the socket, so the thread may close its own at any time."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        endpoint: Endpoint,
        copy: socket.socket,
        headers: Mapping[str, str],
        on_readable: Callable[["Loan"], None],
    ) -> None:
        copy.setblocking(False)
        self.headers = headers
        self.question: Question | None = None
        self.has_ended = False
        self.is_closed = False
        """Whether the loop has seen the end, and so is not blocked."""
        self._loop = loop
        self._socket = copy
        self._head = endpoint.open_head("POST", "/work", headers)
        self._on_loop(loop.add_reader, copy, on_readable, self)

    def ask(self, batch: Batch) -> bool:
        """Sends a question. Returns whether all of it has left."""
        self.question = question = Question(batch, b"%b%d\r\n\r\n%b" % (self._head(), len(batch.body), batch.body))
        try:
            question.unsent = question.unsent[self._socket.send(question.unsent) :]
        except OSError:
            return False
        return not question.unsent

    def receive(self) -> bytes | None:
        """The body of the response, in the good case."""
        if not self.question:
            return None
        try:
            self.question.received = self._socket.recv(PIECE_BYTES)
        except OSError:
            return None
        return whole_body(self.question.received)

    def end(self) -> None:
        """Leaves the connection to the thread."""
        if not self.has_ended:
            self.has_ended = True
            self._on_loop(self._close)

    def _close(self) -> None:
        self._loop.remove_reader(self._socket)
        self._socket.close()
        self.is_closed = True

    def _on_loop(self, action: Callable[..., object], *args: object) -> None:
        with suppress(RuntimeError):
            self._loop.call_soon_threadsafe(action, *args, context=Context())

"""A connection that an event loop or a function's thread uses itself, which saves a request two changes of thread.

It knows only the good case: a small request to a node without TLS, and a quick response with status 200. For anything
else, its owner closes it, and has a thread repeat the request or go on with it. Callers hold their owner's lock.
"""

import asyncio
import select
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress
from contextvars import Context
from typing import Generic, TypeVar

from .connection import PIECE_BYTES
from .endpoint import Endpoint
from .response import Response, whole_body

B = TypeVar("B")


class DirectConnection(Generic[B]):
    """An open socket that never blocks, for one `POST` at a time to one path."""

    def __init__(self, endpoint: Endpoint, opened: socket.socket, path: str, headers: Mapping[str, str]) -> None:
        opened.setblocking(False)
        self.endpoint = endpoint
        self.headers = headers
        self.batch: B | None = None
        """What the open request carries. The owner clears it."""
        self.unsent = b""
        self.received: list[bytes] = []
        self.ticks = 0
        """How often the owner's clock has found the request unanswered."""
        self.is_closing = False
        self._socket = opened
        self._head = endpoint.open_head("POST", path, headers)
        self._response: Response | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        # eventlet removes `poll`. Its own `select` takes any descriptor, unlike that of the system.
        self._poll = select.poll() if hasattr(select, "poll") else None
        if self._poll:
            self._poll.register(opened, select.POLLIN)

    @property
    def is_closed(self) -> bool:
        """Whether `close` is done. A loop that watches the connection and is blocked has not got to that."""
        return self._socket.fileno() < 0

    def watch(self, loop: asyncio.AbstractEventLoop, on_readable: "Callable[[DirectConnection[B]], None]") -> None:
        """Has a loop call a function whenever there is something to receive."""
        self._loop = loop
        _call_soon(loop, loop.add_reader, self._socket, on_readable, self)

    def wait(self, seconds: float) -> bool:
        """Blocks until there is something to receive, and returns whether there is. It needs no lock."""
        if self._poll:
            return bool(self._poll.poll(1000 * seconds))
        return self.is_closed or bool(select.select([self._socket], [], [], seconds)[0])

    def send(self, batch: B, body: bytes) -> bool:
        """Sends a request. Returns whether all of it has left."""
        self.batch, self.ticks, self._response = batch, 0, None
        self.received.clear()
        self.unsent = request = b"%b%d\r\n\r\n%b" % (self._head(), len(body), body)
        try:
            self.unsent = request[self._socket.send(request) :]
        except OSError:
            return False
        return not self.unsent

    def receive(self) -> bytes | None:
        """Reads what has arrived, and returns the body once it is complete. Raises `OSError` or `ValueError`."""
        while True:
            try:
                data = self._socket.recv(PIECE_BYTES)
            except BlockingIOError:
                return None
            if not data or self.batch is None:
                raise ValueError("the connection has ended")
            self.received.append(data)
            if not self._response and (body := whole_body(data)):
                return body
            response = self._response = self._response or Response()
            response.feed(data)
            if response.is_complete:
                if response.status != 200 or not response.keeps_alive:
                    raise ValueError("the response is not a plain success")
                return response.take()

    def close(self) -> None:
        """Closes the socket, as soon as no loop watches it."""
        if self.is_closing:
            return
        self.is_closing = True
        if self._loop:
            _call_soon(self._loop, self._close_on, self._loop)
        else:
            self._socket.close()

    def _close_on(self, loop: asyncio.AbstractEventLoop) -> None:
        loop.remove_reader(self._socket)
        self._socket.close()


def _call_soon(loop: asyncio.AbstractEventLoop, action: Callable[..., object], *args: object) -> None:
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(action, *args, context=Context())

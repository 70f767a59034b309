"""A connection that the event loop or the thread of a function uses itself, which saves a step two changes of thread.

A lane knows only the good case: a small request to a node without TLS, and a quick answer with status 200. Whatever
else happens closes it, and the link's threads repeat its entries. Callers hold the host's lock.
"""

import select
import socket

from .._http.connection import PIECE_BYTES
from .._http.endpoint import Endpoint
from .._http.response import Response, whole_body
from .attempt import Attempt
from .outbox import Entry

Batch = list[tuple[Attempt, Entry]]

LANE_BYTES = 64 * 1024
"""A larger request may not fit the socket's buffer."""


class Lane:
    """An open socket that never blocks, with at most one request."""

    def __init__(self, endpoint: Endpoint, connection: socket.socket) -> None:
        connection.setblocking(False)
        self.endpoint = endpoint
        self.socket = connection
        self.batch: Batch = []
        self.ticks = 0
        """How often the clock has found the request unanswered."""
        self._head = endpoint.open_head("POST", "/work/calls", {})
        self._poll = select.poll()
        self._poll.register(connection, select.POLLIN)
        self._response: Response | None = None

    def send(self, batch: Batch, body: bytes) -> None:
        """Sends a request. Raises `OSError`."""
        self.batch, self.ticks, self._response = batch, 0, None
        request = b"%b%d\r\n\r\n%b" % (self._head(), len(body), body)
        if self.socket.send(request) < len(request):
            raise OSError("the request does not fit the buffer")

    def wait(self, seconds: float) -> bool:
        """Blocks until there is something to receive, and returns whether there is. It needs no lock."""
        return bool(self._poll.poll(1000 * seconds))

    def receive(self) -> bytes | None:
        """Reads what has arrived, and returns the body once it is complete. Raises `OSError` or `ValueError`."""
        while True:
            try:
                data = self.socket.recv(PIECE_BYTES)
            except BlockingIOError:
                return None
            if not data or not self.batch:
                raise ValueError("the connection has ended")
            if not self._response and (body := whole_body(data)):
                return body
            response = self._response = self._response or Response()
            response.feed(data)
            if response.is_complete:
                if response.status != 200 or not response.keeps_alive:
                    raise ValueError("the response is not a plain success")
                return response.take()

"""Blocking connections for the worker's threads and the synchronous client."""

import selectors
import socket
from collections.abc import Mapping
from contextlib import suppress

from .._errors import Unreachable
from .endpoint import Endpoint
from .proxy import Proxy
from .response import Response

CONNECT_SECONDS = 3.0
PIECE_BYTES = 64 * 1024


def backoff(failures: int) -> float:
    """Seconds to wait after so many failures in a row. The limit is well below the shortest lease."""
    return min(0.02 * 2 ** min(failures, 6), 0.8)


class Connection:
    """One kept-alive connection, opened on demand. Only `abort` may be called by a second thread.

    Timeouts are the longest silence, in seconds. Failures raise `Unreachable`.
    """

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint
        self.last = Response()
        """The last whole response, without its body."""
        self._socket: socket.socket | None = None

    def to(self, endpoint: Endpoint) -> "Connection":
        """Returns itself if it leads there. Otherwise it is closed, and a new one is returned."""
        if self.endpoint is endpoint:
            return self
        self.close()
        return Connection(endpoint)

    def request(
        self, method: str, path: str, body: bytes, timeout: float, headers: Mapping[str, str] | None = None
    ) -> bytes:
        """Returns the body of a successful response, or raises `ApiError`."""
        return self.complete(self.endpoint.encode(method, path, body, headers or {}), b"", timeout)

    def complete(self, unsent: bytes, received: bytes, timeout: float) -> bytes:
        """Like `request`, for the rest of an encoded request and the beginning of its response."""
        self.send(unsent, timeout)
        response = Response()
        try:
            if received:
                response.feed(received)
        except ValueError as error:
            raise self._failed(error) from error
        while not response.is_complete:
            self.receive(response, timeout)
        if not (response.keeps_alive and self.endpoint.keeps_alive):
            self.close()
        self.last = response
        if response.status >= 300:
            raise self.endpoint.refusal(response.status, response.take(), response.headers)
        self.endpoint.accepted()
        return response.take()

    def send(self, request: bytes, timeout: float) -> None:
        """Sends an encoded request."""
        try:
            connection = self._open(timeout)
            # A server that refuses a large body stops reading it, and its response has the reason.
            with suppress(BrokenPipeError, ConnectionResetError):
                # In pieces, because the timeout applies to each call as a whole.
                for at in range(0, len(request), PIECE_BYTES):
                    connection.sendall(request[at : at + PIECE_BYTES])
        except (OSError, ValueError) as error:
            raise self._failed(error) from error

    def receive(self, response: Response, timeout: float) -> None:
        """Waits for more of a response."""
        try:
            response.feed(self._open(timeout).recv(PIECE_BYTES))
        except (OSError, ValueError) as error:
            # A proxy that refuses a request without reading it resets the connection behind its response.
            if isinstance(error, ConnectionResetError) and response.status >= 400:
                response.is_complete = True
                return
            raise self._failed(error) from error

    def is_reusable(self) -> bool:
        """Whether this idle connection is still open at both ends."""
        if not self._socket:
            return False
        with selectors.DefaultSelector() as selector:
            selector.register(self._socket, selectors.EVENT_READ)
            return not selector.select(0)

    def detach(self) -> socket.socket | None:
        """Gives the open socket away. The next request opens a new one."""
        connection, self._socket = self._socket, None
        return connection

    def share(self) -> socket.socket | None:
        """Returns a copy of the open socket."""
        with suppress(OSError):
            return self._socket and self._socket.dup()

    def abort(self) -> None:
        """Makes the request in progress fail."""
        if connection := self._socket:
            with suppress(OSError):
                # The method of a TLS socket would switch its encryption off before it shuts down.
                socket.socket.shutdown(connection, socket.SHUT_RDWR)

    def close(self) -> None:
        """Closes the connection. The next request opens a new one."""
        if self._socket:
            self._socket.close()
            self._socket = None

    def _open(self, timeout: float) -> socket.socket:
        if not self._socket:
            to = self.endpoint
            plain = socket.create_connection(to.first_hop, min(timeout, CONNECT_SECONDS))
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if to.proxy and to.tls:
                _tunnel(plain, to, to.proxy)
            self._socket = to.tls.wrap_socket(plain, server_hostname=to.host) if to.tls else plain
        if self._socket.gettimeout() != timeout:
            self._socket.settimeout(timeout)
        return self._socket

    def _failed(self, error: Exception) -> Unreachable:
        sent = self._socket is not None
        self.close()
        return Unreachable(self.endpoint.route, error, sent)


def _tunnel(connection: socket.socket, to: Endpoint, proxy: Proxy) -> None:
    try:
        connection.sendall(proxy.tunnel_request(to.host, to.port))
        response = Response()
        while not response.status:
            response.feed(connection.recv(PIECE_BYTES))
        proxy.check_tunnel(response)
    except BaseException:
        connection.close()
        raise

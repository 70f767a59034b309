"""Addresses and requests, and blocking connections for the worker's threads and the synchronous client."""

import functools
import os
import selectors
import socket
import ssl
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from urllib.parse import quote, urlsplit

from .._errors import ApiError, StaleToken, Unreachable
from .proxy import Proxy, configured
from .response import Response
from .token_file import Token, TokenFile, default_token

CONNECT_SECONDS = 3.0
PIECE_BYTES = 64 * 1024


@functools.cache
def _tls(_certificates: str | None) -> ssl.SSLContext:
    # Loading certificates is slow. The argument only keys the cache: OpenSSL reads the variable itself.
    return ssl.create_default_context()


def path(*segments: str) -> str:
    """Joins segments to a path, each one escaped."""
    return "".join("/" + quote(segment, safe="") for segment in segments)


def backoff(failures: int) -> float:
    """Seconds to wait after so many failures in a row. The limit is well below the shortest lease."""
    return min(0.02 * 2 ** min(failures, 6), 0.8)


class Endpoint:
    """A node's address, the token for it, and the proxy that leads there. The environment has the default token."""

    def __init__(self, url: str, token: Token | None, proxy: Proxy | None = None) -> None:
        self.url = url.strip().rstrip("/")
        self.token = default_token() if token is None else token
        self._file = self.token if isinstance(self.token, TokenFile) else None
        parts = urlsplit(self.url)
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ValueError(f'invalid server "{self.url}"; use a URL such as http://127.0.0.1:8080')
        self.tls = _tls(os.environ.get("SSL_CERT_FILE")) if parts.scheme == "https" else None
        self.host = parts.hostname
        self.port = parts.port or (443 if self.tls else 80)
        self._base = parts.path + "/api/v1"
        self._headers = _header_lines({"Host": parts.netloc, "User-Agent": "crane-python"})
        fixed = self.token.strip() if isinstance(self.token, str) else ""
        self._authorization = _header_lines({"Authorization": f"Bearer {fixed}"} if fixed else {})
        self.proxy = proxy
        self.first_hop = (proxy.host, proxy.port) if proxy else (self.host, self.port)
        self.route = f"{self.url} through the proxy {proxy.address}" if proxy else self.url
        # Some proxies close a connection after each response and do not say so, which would lose the next request.
        self.keeps_alive = bool(self.tls or not proxy)
        self.is_plain = not (self.tls or proxy) and sys.platform != "win32"
        """Whether an event loop can read and write a socket that a thread has opened."""
        if proxy and not self.tls:
            self._base = f"http://{parts.netloc}{self._base}"
            self._headers += f"{proxy.header_lines}Connection: close\r\n"

    def encode(self, method: str, path: str, body: bytes, headers: Mapping[str, str]) -> bytes:
        """Returns the bytes of a request to a path below /api/v1."""
        return self.head(method, path, len(body), headers) + body

    def head(self, method: str, path: str, length: int, headers: Mapping[str, str]) -> bytes:
        """Returns the bytes before a body of this length."""
        headers = {"Content-Type": "application/json", **headers}
        # The model proxy needs no token, and may pass that header on to a provider.
        if path.startswith("/proxy/"):
            own = ""
        else:
            own = f"Authorization: Bearer {self._file.read()}\r\n" if self._file else self._authorization
        lines = f"{self._headers}{own}{_header_lines(headers)}Content-Length: {length}\r\n"
        return f"{method} {self._base}{path} HTTP/1.1\r\n{lines}\r\n".encode()

    def open_head(self, method: str, path: str, headers: Mapping[str, str]) -> Callable[[], bytes]:
        """Returns a function for what many quick requests share: the bytes before the digits of their length.

        It reads a token's file only once a second.
        """

        def head(_second: int) -> bytes:
            return self.head(method, path, 0, headers).removesuffix(b"0\r\n\r\n")

        if not self._file:
            fixed = head(0)
            return lambda: fixed
        latest = functools.lru_cache(maxsize=1)(head)
        return lambda: latest(int(time.monotonic()))

    def accepted(self) -> None:
        """Notes that a request has succeeded."""
        if self._file:
            self._file.was_accepted = True

    def refusal(self, status: int, body: bytes, retry_after: str = "") -> ApiError:
        """Returns the error for a response that is not a success. Without TLS, it may be the proxy's own."""
        error = ApiError(status, body, retry_after)
        if self.proxy and not self.tls and status in (401, 407) and error.error_type == "http_error":
            return self.proxy.unauthorized(status)
        if status == 401 and self._file and self._file.was_accepted:
            return StaleToken(status, body, retry_after)
        return error


class Embedded:
    """The address and the token of the node that this process has started or joined for its workflows."""

    node: tuple[str, str] | None = None


def endpoints(server: str | None, token: Token | None, proxy: str | None = None) -> list[Endpoint]:
    """Returns the nodes in `server`, which commas separate. CRANE_SERVER is the default, then the embedded node."""
    if Embedded.node and not (server or os.environ.get("CRANE_SERVER")):
        return [Endpoint(*Embedded.node)]
    urls = server or os.environ.get("CRANE_SERVER") or "http://127.0.0.1:8080"
    return [Endpoint(url, token, configured(proxy)) for url in urls.split(",")]


def _header_lines(headers: Mapping[str, str]) -> str:
    lines = ""
    for name, value in headers.items():
        if not value.isprintable():
            raise ValueError(f'invalid header "{name}"; remove its control characters')
        lines += f"{name}: {value}\r\n"
    return lines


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
            raise self.endpoint.refusal(response.status, response.take())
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

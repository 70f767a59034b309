"""Blocking HTTP with the standard library, for the worker's threads and the synchronous client."""

import functools
import http.client
import os
import selectors
import socket
import ssl
from collections.abc import Mapping
from contextlib import suppress
from urllib.parse import quote, urlsplit

from ._errors import ApiError, Unreachable

CONNECT_SECONDS = 3.0
_PIECE_BYTES = 64 * 1024
_FAILURES = (OSError, http.client.HTTPException)


@functools.cache
def _tls() -> ssl.SSLContext:
    return ssl.create_default_context()


def path(*segments: str) -> str:
    """Joins segments to a path, each one escaped."""
    return "".join("/" + quote(segment, safe="") for segment in segments)


def backoff(failures: int) -> float:
    """Seconds to wait after so many failures in a row. The limit is well below the shortest lease."""
    return min(0.02 * 2 ** min(failures, 6), 0.8)


class Endpoint:
    """A node's address and the token for it. CRANE_SERVER and CRANE_TOKEN are the defaults."""

    def __init__(self, url: str | None, token: str | None) -> None:
        self.url = (url or os.environ.get("CRANE_SERVER") or "http://127.0.0.1:8080").rstrip("/")
        self.token = (os.environ.get("CRANE_TOKEN", "") if token is None else token).strip()
        parts = urlsplit(self.url)
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ValueError(f'invalid server "{self.url}"; use a URL such as http://127.0.0.1:8080')
        self.tls = _tls() if parts.scheme == "https" else None
        self.host = parts.hostname
        self.port = parts.port or (443 if self.tls else 80)
        self.base = parts.path + "/api/v1"
        self.headers = {"Host": parts.netloc, "Content-Type": "application/json"}
        if self.token:
            self.headers["Authorization"] = f"Bearer {self.token}"


class Connection:
    """One kept-alive connection, opened on demand. Only `abort` may be called by a second thread."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint
        host, port, tls = endpoint.host, endpoint.port, endpoint.tls
        self._http = (
            http.client.HTTPSConnection(host, port, context=tls) if tls else http.client.HTTPConnection(host, port)
        )
        self._socket: socket.socket | None = None
        self._response: http.client.HTTPResponse | None = None

    def request(self, method: str, path: str, body: bytes, timeout: float) -> bytes:
        """Returns the body of a successful response. `timeout` is the longest silence, in seconds."""
        response = self.send(method, path, body, {}, timeout)
        try:
            data = response.read()
        except _FAILURES as error:
            raise self._failed(error) from error
        if response.status >= 300:
            self.close()
            raise ApiError(response.status, data)
        return data

    def send(
        self, method: str, path: str, body: bytes, headers: Mapping[str, str], timeout: float
    ) -> http.client.HTTPResponse:
        """Sends a request and reads the head of its response."""
        sent = False
        try:
            if not self._http.sock:
                self._http.timeout = min(timeout, CONNECT_SECONDS)
                self._http.connect()
                self._socket = self._http.sock
            self._set_timeout(timeout)
            sent = True
            headers = {**self.endpoint.headers, **headers, "Content-Length": str(len(body))}
            # In pieces, because the timeout applies to each write as a whole.
            pieces = (body[at : at + _PIECE_BYTES] for at in range(0, len(body), _PIECE_BYTES))
            # A server that refuses a large body stops reading it, and its response has the reason.
            with suppress(BrokenPipeError, ConnectionResetError):
                self._http.request(method, self.endpoint.base + path, pieces, headers)
            self._response = self._http.getresponse()
            return self._response
        except _FAILURES as error:
            raise self._failed(error, sent) from error

    def read(self, timeout: float) -> bytes:
        """Returns the next bytes of the response's body, and no bytes at its end."""
        response = self._response
        if response is None or response.isclosed():
            return b""
        try:
            self._set_timeout(timeout)
            data = response.read1(_PIECE_BYTES)
            if not data:
                if response.length:
                    raise http.client.IncompleteRead(data, response.length)
                response.close()
            return data
        except _FAILURES as error:
            raise self._failed(error) from error

    def is_reusable(self) -> bool:
        """Whether this idle connection is still open at both ends."""
        if not self._http.sock:
            return False
        with selectors.DefaultSelector() as selector:
            selector.register(self._http.sock, selectors.EVENT_READ)
            return not selector.select(0)

    def abort(self) -> None:
        """Makes the request in progress fail."""
        if self._socket:
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        """Closes the connection. The next request opens a new one."""
        if self._response:
            self._response.close()
        self._http.close()

    def _set_timeout(self, timeout: float) -> None:
        if self._socket and self._socket.gettimeout() != timeout:
            self._socket.settimeout(timeout)

    def _failed(self, error: Exception, sent: bool = True) -> Unreachable:
        self.close()
        return Unreachable(self.endpoint.url, error, sent)

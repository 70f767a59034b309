"""The address of a node, and the bytes of requests to it. No network."""

import functools
import os
import ssl
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from urllib.parse import SplitResult, quote, urlsplit

from .._errors import ApiError, StaleToken
from .._support.redaction import printable, without_password
from .proxy import Proxy, basic_credentials, configured
from .token_file import Token, TokenFile, default_token


@functools.cache
def _tls(_certificates: str | None) -> ssl.SSLContext:
    # Loading certificates is slow. The argument only keys the cache: OpenSSL reads the variable itself.
    return ssl.create_default_context()


def path(*segments: str) -> str:
    """Joins segments to a path, each one escaped."""
    return "".join("/" + quote(segment, safe="") for segment in segments)


def signal_path(run_id: str, name: object) -> str:
    """Where a signal is sent. The parsers of URLs would drop some names from a path, even if they were escaped."""
    if isinstance(name, bytes):
        name = name.decode()
    if not isinstance(name, str):
        raise TypeError(f'invalid name {name!r} of a signal; use a string, as in signal("paid", data)')
    if name in ("", ".", ".."):
        return f"{path('runs', run_id, 'signals')}?name={name}"
    return path("runs", run_id, "signals", name)


class Endpoint:
    """A node's address, the token for it, and the proxy that leads there. The environment has the default token."""

    def __init__(self, url: str, token: Token | None, proxy: Proxy | None = None) -> None:
        self.url = url.strip().rstrip("/")
        self.token = default_token() if token is None else token
        self._file = self.token if isinstance(self.token, TokenFile) else None
        parts = _parsed(self.url)
        self.shown = without_password(self.url)
        """The address for messages."""
        self.tls = _tls(os.environ.get("SSL_CERT_FILE")) if parts.scheme == "https" else None
        self.host = parts.hostname or ""
        self.port = parts.port or (443 if self.tls else 80)
        self._base = parts.path + "/api/v1"
        host = parts.netloc.rpartition("@")[2]
        # A password in the address is for a gateway in front of the node. A token takes its header.
        self._basic = basic_credentials("Authorization", parts)
        self._headers = _header_lines({"Host": host, "User-Agent": "crane-python"})
        fixed = self.token.strip() if isinstance(self.token, str) else ""
        self._authorization = _header_lines({"Authorization": f"Bearer {fixed}"}) if fixed else self._basic
        self.proxy = proxy
        self.first_hop = (proxy.host, proxy.port) if proxy else (self.host, self.port)
        self.route = f"{self.shown} through the proxy {proxy.address}" if proxy else self.shown
        # Some proxies close a connection after each response and do not say so, which would lose the next request.
        self.keeps_alive = bool(self.tls or not proxy)
        self.is_plain = not (self.tls or proxy) and sys.platform != "win32"
        """Whether an event loop can read and write a socket that a thread has opened."""
        if proxy and not self.tls:
            self._base = f"http://{host}{self._base}"
            self._headers += f"{proxy.header_lines}Connection: close\r\n"

    def encode(self, method: str, path: str, body: bytes, headers: Mapping[str, str]) -> bytes:
        """Returns the bytes of a request to a path below /api/v1."""
        return self.head(method, path, len(body), headers) + body

    def head(self, method: str, path: str, length: int, headers: Mapping[str, str]) -> bytes:
        """Returns the bytes before a body of this length."""
        headers = {"Content-Type": "application/json", **headers}
        # The model proxy needs no token, and may pass that header on to a provider.
        if path.startswith("/proxy/"):
            own = "" if "authorization" in headers else self._basic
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

    def refusal(self, status: int, body: bytes, headers: Mapping[str, str]) -> ApiError:
        """Returns the error for a response that is not a success. Without TLS, it may be the proxy's own."""
        error = ApiError(status, body, retry_after := headers.get("retry-after", ""))
        if status < 400 and (target := headers.get("location")):
            error.detail = f"{self.route} redirects to {printable(target[:500])}; check CRANE_SERVER"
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
    for url in urls.split(","):
        # A comma may also have cut a password in two.
        _parsed(url.strip(), urls if "@" in urls else None)
    return [Endpoint(url, token, configured(proxy)) for url in urls.split(",")]


def _parsed(url: str, setting: str | None = None) -> SplitResult:
    with suppress(ValueError):
        parts = urlsplit(url)
        if parts.scheme in ("http", "https") and parts.hostname and (parts.port or 0) >= 0:
            return parts
    shown = without_password(setting or url)
    advice = ", with special characters of the password percent-encoded" if "@" in shown else ""
    raise ValueError(f'invalid server "{shown}"; use a URL such as http://127.0.0.1:8080{advice}')


def _header_lines(headers: Mapping[str, str]) -> str:
    lines = ""
    for name, value in headers.items():
        if not value.isprintable():
            raise ValueError(f'invalid header "{name}"; remove its control characters')
        lines += f"{name}: {value}\r\n"
    return lines

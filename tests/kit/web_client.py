"""Plain HTTP requests, which take no proxy and follow no redirect."""

import json
import ssl
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPMessage, HTTPSConnection
from typing import Any
from urllib.parse import urlsplit

from .waiting import PATIENCE


@dataclass
class Received:
    """A whole response."""

    status: int
    headers: HTTPMessage
    body: bytes

    @property
    def text(self) -> str:
        return self.body.decode()

    @property
    def json(self) -> Any:
        """The parsed body, or None if it is empty."""
        return json.loads(self.body or "null")


def bearer(token: str | None) -> dict[str, str]:
    """Returns the header for a token, if there is one."""
    return {"authorization": f"Bearer {token}"} if token else {}


def connect(url: str, tls: ssl.SSLContext | None = None) -> HTTPConnection:
    """Returns a connection to the server of a URL, which opens with its first request."""
    address = urlsplit(url).netloc
    return HTTPSConnection(address, timeout=PATIENCE, context=tls) if tls else HTTPConnection(address, timeout=PATIENCE)


def exchange(
    connection: HTTPConnection, method: str, path: str, body: object = None, headers: Mapping[str, str] | None = None
) -> Received:
    """Sends a request. A body of text or bytes goes as it is, and any other as JSON."""
    headers = dict(headers or {})
    if body is not None and not isinstance(body, str | bytes):
        body, headers = json.dumps(body), {"content-type": "application/json", **headers}
    connection.request(method, path, body.encode() if isinstance(body, str) else body, headers)
    response = connection.getresponse()
    return Received(response.status, response.headers, response.read())


def fetch(
    url: str, body: object = None, headers: Mapping[str, str] | None = None, method: str | None = None
) -> Received:
    """Sends a request on a new connection: by default a GET, or a POST if it has a body."""
    path = urlsplit(url)._replace(scheme="", netloc="", fragment="").geturl()
    with closing(connect(url)) as connection:
        return exchange(connection, method or ("GET" if body is None else "POST"), path, body, headers)

"""The client's two kinds of connection: one for asyncio, and one that blocks.

Both have the same coroutines, so the client is written once. Those of `BlockingChannel` never suspend, which
lets `crane.sync` run them without an event loop.
"""

import asyncio
import os
import time
from collections.abc import Awaitable, Mapping
from contextlib import suppress
from typing import Protocol, TypeVar

from ._errors import Unreachable
from ._http import CONNECT_SECONDS, Connection, Endpoint

T = TypeVar("T")
Head = tuple[int, dict[str, str]]
"""The status of a response, and its headers with names in lower case."""


class Channel(Protocol):
    """A connection with one request at a time. Timeouts are in seconds; failures raise `Unreachable`."""

    def __init__(self, endpoint: Endpoint) -> None: ...

    async def send(self, method: str, path: str, body: bytes, headers: Mapping[str, str], timeout: float) -> Head:
        """Sends a request and reads the head of its response."""
        ...

    async def read(self, timeout: float) -> bytes:
        """Returns the next bytes of the body, and no bytes at its end."""
        ...

    def is_reusable(self) -> bool:
        """Whether the caller can send another request after a complete response."""
        ...

    def close(self) -> None:
        """Closes the connection."""

    @staticmethod
    async def sleep(seconds: float) -> None:
        """Pauses in the way that suits this kind of connection."""


class BlockingChannel(Channel):
    """A channel that blocks its thread."""

    def __init__(self, endpoint: Endpoint) -> None:
        self._connection = Connection(endpoint)
        self._process = os.getpid()

    async def send(self, method: str, path: str, body: bytes, headers: Mapping[str, str], timeout: float) -> Head:
        response = self._connection.send(method, path, body, headers, timeout)
        return response.status, {name.lower(): value for name, value in response.getheaders()}

    async def read(self, timeout: float) -> bytes:
        return self._connection.read(timeout)

    def is_reusable(self) -> bool:
        return self._process == os.getpid() and self._connection.is_reusable()

    def close(self) -> None:
        self._connection.close()

    @staticmethod
    async def sleep(seconds: float) -> None:
        time.sleep(seconds)


class AsyncChannel(Channel):
    """HTTP/1.1 on asyncio's streams, so that following a thousand runs needs no thread."""

    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._loop = asyncio.get_running_loop()
        self._reader = asyncio.StreamReader()
        self._writer: asyncio.StreamWriter | None = None
        self._keep_alive = False
        self._chunked = False
        self._remaining: int | None = None

    async def send(self, method: str, path: str, body: bytes, headers: Mapping[str, str], timeout: float) -> Head:
        to = self._endpoint
        lines = [f"{method} {to.base}{path} HTTP/1.1", f"Content-Length: {len(body)}"]
        for name, value in {**to.headers, **headers}.items():
            if not value.isprintable():
                raise ValueError(f'invalid header "{name}"; remove its control characters')
            lines.append(f"{name}: {value}")
        if self._writer is None:
            opening = asyncio.open_connection(to.host, to.port, ssl=to.tls)
            self._reader, self._writer = await self._within(min(timeout, CONNECT_SECONDS), opening)
        self._writer.write("\r\n".join([*lines, "", ""]).encode() + body)
        return await self._within(timeout, self._read_head())

    async def read(self, timeout: float) -> bytes:
        return b"" if self._remaining == 0 else await self._within(timeout, self._read_body())

    def is_reusable(self) -> bool:
        is_open = not (self._reader.at_eof() or self._reader.exception())
        return self._keep_alive and is_open and self._loop is asyncio.get_running_loop()

    def close(self) -> None:
        if self._writer:
            # The client may outlive the event loop that opened this connection.
            with suppress(RuntimeError):
                self._writer.transport.abort()

    @staticmethod
    async def sleep(seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def _within(self, timeout: float, operation: Awaitable[T]) -> T:
        try:
            return await asyncio.wait_for(operation, timeout)
        except (OSError, EOFError, ValueError, asyncio.TimeoutError, asyncio.LimitOverrunError) as error:
            raise Unreachable(self._endpoint.url, error, self._writer is not None) from error

    async def _read_head(self) -> Head:
        first, *lines = (await self._reader.readuntil(b"\r\n\r\n"))[:-4].decode("latin-1").split("\r\n")
        version, status, *_ = first.split()
        headers = {name.lower(): value.strip() for name, value in (line.split(":", 1) for line in lines)}
        length = "0" if status == "204" else headers.get("content-length")
        self._remaining = None if length is None else int(length)
        self._chunked = headers.get("transfer-encoding", "").lower() == "chunked"
        self._keep_alive = version == "HTTP/1.1" and headers.get("connection", "").lower() != "close"
        return int(status), headers

    async def _read_body(self) -> bytes:
        if self._chunked:
            size = int((await self._reader.readuntil(b"\r\n")).split(b";")[0], 16)
            if size:
                return (await self._reader.readexactly(size + 2))[:-2]
            while await self._reader.readuntil(b"\r\n") != b"\r\n":
                pass
            self._remaining = 0
            return b""
        if self._remaining is None:
            return await self._reader.read(1 << 18)
        data = await self._reader.readexactly(min(self._remaining, 1 << 18))
        self._remaining -= len(data)
        return data

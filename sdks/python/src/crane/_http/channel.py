"""The client's two kinds of connection: one for asyncio, and one that blocks.

Both have the same coroutines, so the client is written once. Those of `BlockingChannel` never suspend, which
lets `crane.sync` run them without an event loop.
"""

import asyncio
import math
import os
from collections.abc import Awaitable
from contextlib import suppress
from typing import Protocol, TypeVar

from .._errors import Unreachable
from .._support import greenlets
from .._support.detached import detached
from .connection import CONNECT_SECONDS, PIECE_BYTES, Connection
from .endpoint import Endpoint
from .response import Response

T = TypeVar("T")

_FAILURES = (OSError, ValueError, asyncio.TimeoutError)


class Channel(Protocol):
    """A connection with one request at a time. Timeouts are in seconds; failures raise `Unreachable`."""

    def __init__(self, endpoint: Endpoint) -> None: ...

    async def send(self, request: bytes, timeout: float) -> None:
        """Sends an encoded request, or its next piece."""

    async def drain(self, timeout: float) -> None:
        """Waits until there is room for another piece."""

    async def receive(self, response: Response, timeout: float) -> None:
        """Waits for more of a response."""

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

    async def send(self, request: bytes, timeout: float) -> None:
        self._connection.send(request, timeout)

    async def receive(self, response: Response, timeout: float) -> None:
        self._connection.receive(response, timeout)

    def is_reusable(self) -> bool:
        return self._process == os.getpid() and self._connection.is_reusable()

    def close(self) -> None:
        self._connection.close()

    @staticmethod
    async def sleep(seconds: float) -> None:
        greenlets.sleep(seconds)


class AsyncChannel(Channel):
    """A channel on asyncio's streams, so that following a thousand runs needs no thread."""

    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._loop = asyncio.get_running_loop()
        self._reader = asyncio.StreamReader()
        self._writer: asyncio.StreamWriter | None = None
        # One timer serves all reads, since a timer for each would cost more than a piece of a stream does.
        self._timer: asyncio.Handle | None = None
        self._timer_at = self._read_until = math.inf

    async def send(self, request: bytes, timeout: float) -> None:
        if self._writer is None:
            # The loop watches a connection in the context that has opened it, and later callers use it too.
            opening = detached(self._loop.create_task, self._open())
            self._reader, self._writer = await self._within(min(timeout, CONNECT_SECONDS), opening)
        self._writer.write(request)

    async def drain(self, timeout: float) -> None:
        if self._writer and self._writer.transport.get_write_buffer_size():
            await self._within(timeout, self._writer.drain())

    async def receive(self, response: Response, timeout: float) -> None:
        self._read_until = self._loop.time() + timeout
        if self._read_until < self._timer_at:
            self._set_timer()
        try:
            response.feed(await self._reader.read(PIECE_BYTES))
        except _FAILURES as error:
            raise Unreachable(self._endpoint.route, error, self._writer is not None) from error
        finally:
            self._read_until = math.inf

    def is_reusable(self) -> bool:
        is_open = not (self._reader.at_eof() or self._reader.exception())
        return is_open and self._loop is asyncio.get_running_loop()

    def close(self) -> None:
        # A read that another task has open ends with the connection.
        if self._timer:
            self._timer.cancel()
        if self._writer:
            # The client may outlive the event loop that opened this connection.
            with suppress(RuntimeError):
                self._writer.transport.abort()

    @staticmethod
    async def sleep(seconds: float) -> None:
        await asyncio.sleep(seconds)

    def _set_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
        self._timer, self._timer_at = None, self._read_until
        if self._timer_at < math.inf:
            # It belongs to no caller. The further turn lets a loop that was blocked read what has arrived meanwhile.
            self._timer = detached(self._loop.call_at, self._timer_at, self._loop.call_soon, self._look)

    def _look(self) -> None:
        if self._loop.time() < self._read_until:
            self._set_timer()
        else:
            self._reader.set_exception(asyncio.TimeoutError())

    async def _open(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        to = self._endpoint
        if not (to.proxy and to.tls):
            return await asyncio.open_connection(*to.first_hop, ssl=to.tls)
        reader, writer = await asyncio.open_connection(*to.first_hop)
        try:
            writer.write(to.proxy.tunnel_request(to.host, to.port))
            response = Response()
            while not response.status:
                response.feed(await reader.read(PIECE_BYTES))
            to.proxy.check_tunnel(response)
            # Before Python 3.11, an open stream cannot begin TLS.
            tunnel = writer.get_extra_info("socket").dup()
        finally:
            writer.transport.abort()
        return await asyncio.open_connection(sock=tunnel, ssl=to.tls, server_hostname=to.host)

    async def _within(self, timeout: float, operation: Awaitable[T]) -> T:
        try:
            return await asyncio.wait_for(operation, timeout)
        except _FAILURES as error:
            raise Unreachable(self._endpoint.route, error, self._writer is not None) from error

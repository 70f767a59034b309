"""The one timer with which an asynchronous connection limits the silence of all its reads."""

import asyncio
import socket
from collections.abc import Awaitable, Callable
from contextlib import closing
from unittest.mock import patch

import pytest

from crane._errors import Unreachable
from crane._http.channel import AsyncChannel
from crane._http.endpoint import Endpoint
from crane._http.response import Response

pytestmark = pytest.mark.interpreter

Read = Callable[[float], Awaitable[bytes]]


def with_stream(test: Callable[[socket.socket, Read], Awaitable[None]]) -> None:
    """The test gets the server's end of an endless response, and a way to read its next piece with a timeout."""

    async def main(listener: socket.socket) -> None:
        channel, response = AsyncChannel(Endpoint(f"http://127.0.0.1:{listener.getsockname()[1]}", "")), Response()

        async def read(timeout: float) -> bytes:
            await channel.receive(response, timeout)
            return response.take()

        await channel.send(b"request", 60)
        with closing(channel), listener.accept()[0] as server:
            server.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            await read(600)
            await test(server, read)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        asyncio.run(main(listener))


def test_reads_need_no_timers_of_their_own():
    async def test(server: socket.socket, read: Read) -> None:
        with patch.object(asyncio.get_running_loop(), "call_at") as call_at:
            for _ in range(3):
                server.sendall(b"x")
                assert await read(600) == b"x"
        call_at.assert_not_called()

    with_stream(test)


def test_each_read_has_its_own_timeout():
    async def test(server: socket.socket, read: Read) -> None:
        # What has arrived counts, even if the time is over when the loop looks.
        server.sendall(b"x")
        assert await read(0) == b"x"
        asyncio.get_running_loop().call_later(0.01, server.sendall, b"y")
        assert await read(600) == b"y"
        with pytest.raises(Unreachable) as raised:
            await read(0.01)
        assert isinstance(raised.value.__cause__, asyncio.TimeoutError)

    with_stream(test)

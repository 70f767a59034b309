"""Ports for servers whose address must be known before they start, or stay the same when they start again."""

import socket
import sys
from collections.abc import Generator
from contextlib import contextmanager


@contextmanager
def reserve_port() -> Generator[int, None, None]:
    """Yields a port that the system gives to nobody else, while a server with SO_REUSEADDR can listen on it."""
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        port: int = reservation.getsockname()[1]
        if sys.platform != "linux":
            # Other systems let no second socket bind the address.
            reservation.close()
        yield port

"""A PostgreSQL server as if it were on another machine, and the statements that travel there."""

import socket
import threading
import time
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from queue import SimpleQueue

from .postgres import Postgres
from .relay import Relay


@dataclass
class Statement:
    """A request to the database. The times are those of `time.monotonic` on the client's side."""

    text: str
    parameters: bytes
    sent: float
    answered: float | None = None


class Distance(Relay):
    """Leads from `database_url` to the server, and adds `delay` seconds to each round trip.

    As on a real network, data does not wait for the delay of the data before it.
    """

    def __init__(self, database: Postgres) -> None:
        self.statements: list[Statement] = []
        """In the order in which they were sent, also while it hangs."""
        super().__init__(database.url)
        self.database_url = database.url.replace(f":{database.port}/", f":{self.port}/") + "?sslmode=disable"
        self.config = database.config.replace(database.url, self.database_url)

    def __enter__(self) -> "Distance":
        return self

    def _serve(self, client: socket.socket) -> None:
        unanswered = deque[Statement]()
        requests: SimpleQueue[tuple[float, bytes] | None] = SimpleQueue()
        with client, suppress(OSError), self._connect() as server:
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            # The first message has no type.
            head = client.recv(4, socket.MSG_WAITALL)
            server.sendall(head + client.recv(max(0, int.from_bytes(head, "big") - 4), socket.MSG_WAITALL))
            threads = [
                threading.Thread(target=self._deliver, args=[requests, server], daemon=True),
                threading.Thread(target=_answer, args=[server, client, unanswered], daemon=True),
            ]
            for thread in threads:
                thread.start()
            for statement, data in _requests(client):
                self.statements.append(statement)
                unanswered.append(statement)
                requests.put((statement.sent + self.delay, data))
            requests.put(None)
            for thread in threads:
                thread.join()
        self._clients.discard(client)

    def _deliver(self, requests: "SimpleQueue[tuple[float, bytes] | None]", server: socket.socket) -> None:
        with suppress(OSError):
            for due, data in iter(requests.get, None):
                time.sleep(max(0, due - time.monotonic()))
                self._flows.wait()
                server.sendall(data)
            server.shutdown(socket.SHUT_RDWR)


def _messages(source: socket.socket) -> Iterator[bytes]:
    with suppress(OSError), source.makefile("rb") as stream:
        while len(head := stream.read(5)) == 5:
            yield head + stream.read(int.from_bytes(head[1:], "big") - 4)


def _requests(client: socket.socket) -> Iterator[tuple[Statement, bytes]]:
    """Each request ends with Sync or is a simple Query, and is answered up to ReadyForQuery."""
    prepared: dict[bytes, bytes] = {}
    text = parameters = data = b""
    for message in _messages(client):
        kind, fields = message[:1], message[5:].split(b"\0", 2)
        data += message
        if kind == b"P":
            prepared[fields[0]], text = fields[1], b"PREPARE " + fields[1]
        elif kind == b"B":
            text, parameters = prepared[fields[1]], fields[2]
        elif kind in b"SQ":
            yield Statement((text or fields[0]).decode(), parameters, time.monotonic()), data
            text = parameters = data = b""


def _answer(server: socket.socket, client: socket.socket, unanswered: deque[Statement]) -> None:
    with suppress(OSError):
        for message in _messages(server):
            if message[:1] == b"Z" and unanswered:
                unanswered.popleft().answered = time.monotonic()
            client.sendall(message)
        client.shutdown(socket.SHUT_RDWR)

"""A TCP relay, which a test can make fail as networks and proxies do."""

import socket
import threading
import time
from contextlib import ExitStack, suppress
from typing import Literal
from urllib.parse import urlsplit

from .ports import reserve_port
from .web_server import Response, Server

Direction = Literal["request", "response"]


class Relay:
    """Listens at `url`. Like a load balancer, it connects to the first of `urls` that accepts, all on loopback.

    `refuse`, `hang` and `answer` last until `restore`.
    """

    def __init__(self, *urls: str) -> None:
        self.urls = list(urls)
        self.delay = 0.0
        """The seconds for which each piece of data waits."""
        self.loses: Direction | None = None
        """The direction whose bytes vanish, which sets `has_lost`."""
        self.has_lost = threading.Event()
        self.accepted = 0
        """The number of connections so far."""
        self._resources, self._flows = ExitStack(), threading.Event()
        self._clients: set[socket.socket] = set()
        self._listener: socket.socket | None = None
        self._page: Server | None = None
        self.port = self._resources.enter_context(reserve_port())
        self.url = f"http://127.0.0.1:{self.port}"
        self.restore()

    def __enter__(self) -> "Relay":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def cut(self) -> None:
        """Breaks the connections. Later ones lose nothing."""
        clients, self.loses = self._clients.copy(), None
        _hang_up(*clients)

    def refuse(self) -> None:
        """Breaks the connections, and stops listening."""
        if listener := self._listener:
            self._listener = None
            _hang_up(listener)
        self.cut()

    def hang(self) -> None:
        """Still accepts connections, but holds back all data, and the news that one side has closed."""
        self._flows.clear()

    def answer(self, page: Response) -> Server:
        """Breaks the connections, and answers all requests with a page. The result has those `requests`."""
        self._page = self._resources.enter_context(Server(lambda _: page))
        self.cut()
        return self._page

    def restore(self) -> None:
        """Relays again, beginning with what it has held back."""
        self._page = None
        self._flows.set()
        if not self._listener:
            self._listener = socket.create_server(("127.0.0.1", self.port))
            threading.Thread(target=self._accept, args=[self._listener], daemon=True).start()

    def close(self) -> None:
        """Ends it for good."""
        self.refuse()
        self._flows.set()
        self._resources.close()

    def _accept(self, listener: socket.socket) -> None:
        with listener, suppress(OSError):
            while True:
                client, _ = listener.accept()
                self._clients.add(client)
                self.accepted += 1
                threading.Thread(target=self._serve, args=[client], daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with client, suppress(ConnectionRefusedError), self._connect() as server:
            back = threading.Thread(target=self._carry, args=["response", server, client], daemon=True)
            back.start()
            self._carry("request", client, server)
            back.join()
        self._clients.discard(client)

    def _connect(self) -> socket.socket:
        if self._listener:
            for url in [page.url] if (page := self._page) else self.urls:
                with suppress(OSError):
                    return socket.create_connection(("127.0.0.1", urlsplit(url).port or 80))
        raise ConnectionRefusedError

    def _carry(self, direction: Direction, source: socket.socket, sink: socket.socket) -> None:
        # A connection that has lost bytes passes on no later ones.
        is_whole = True
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65536):
                if is_whole := is_whole and self.loses != direction:
                    time.sleep(self.delay)
                    self._flows.wait()
                    sink.sendall(data)
                else:
                    self.has_lost.set()
        self._flows.wait()
        _hang_up(sink)


def _hang_up(*sockets: socket.socket) -> None:
    for one in sockets:
        with suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)

"""A TCP relay between a page and its nodes, which a test can make lose bytes and break its connections."""

import socket
import threading
from contextlib import suppress
from urllib.parse import urlsplit


class Relay:
    """Like a load balancer, it connects to the first of `urls` that accepts.

    While `loses` is "request" or "response", the bytes in that direction vanish, and `has_lost` is set.
    """

    def __init__(self, urls):
        self.ports = [urlsplit(url).port for url in urls]
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        self.loses, self.has_lost = None, threading.Event()
        self.sockets = []
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with self.listener, suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=self.listener.accept()[:1], daemon=True).start()

    def serve(self, page):
        with page, suppress(ConnectionRefusedError), self.connect() as node:
            self.sockets.extend([page, node])
            back = threading.Thread(target=self.carry, args=["response", node, page], daemon=True)
            back.start()
            self.carry("request", page, node)
            back.join()

    def connect(self):
        for port in self.ports:
            with suppress(OSError):
                return socket.create_connection(("127.0.0.1", port))
        raise ConnectionRefusedError

    def carry(self, direction, source, sink):
        # A connection that has lost bytes passes on no later ones.
        is_whole = True
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65536):
                if is_whole := is_whole and self.loses != direction:
                    sink.sendall(data)
                else:
                    self.has_lost.set()
        hang_up(sink)

    def cut(self):
        """Breaks the connections. Later ones lose nothing."""
        sockets, self.sockets, self.loses = self.sockets, [], None
        hang_up(*sockets)

    def close(self):
        hang_up(self.listener)
        self.cut()


def hang_up(*sockets):
    for one in sockets:
        with suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)

"""The nodes that a worker knows, and the one that it uses now."""

import logging
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import closing, suppress

from ._channel import AsyncChannel, BlockingChannel, Channel
from ._errors import Error, is_retryable
from ._http import Connection, Endpoint, backoff
from ._transport import Transport

log = logging.getLogger("crane")

_RETRY_SECONDS = 15


class Nodes:
    """The configured servers, followed by the nodes that responses name. Threads share it."""

    def __init__(self, configured: list[Endpoint]) -> None:
        self.current: Endpoint = configured[0]
        self._configured = configured
        self._named: list[str] = []
        self._known = {node.url: node for node in configured}
        self._failures = 0
        self._lock = threading.Lock()
        self.blocking: Transport = _Following(BlockingChannel, self)
        self.asynchronous: Transport = _Following(AsyncChannel, self)

    def is_for(self, url: str) -> bool:
        """Whether this is one of the configured servers."""
        return any(node.url == url for node in self._configured)

    def close(self) -> None:
        """Closes the idle connections of the transports."""
        self.blocking.close()
        self.asynchronous.close()

    def succeeded(self, named: list[str] | None = None) -> None:
        """Records a response, and the nodes that it names."""
        with self._lock:
            if self._failures > 1:
                log.info("connected to %s", self.current.url)
            self._failures = 0
            if not named or named == self._named:
                return
            self._named = named
            self._known = {node.url: node for node in self._configured}
            for url in named:
                with suppress(ValueError):
                    node = Endpoint(url, self.current.token, self.current.proxy)
                    # A token that was configured for TLS never travels without it.
                    if node.tls or not any(configured.tls for configured in self._configured):
                        self._known.setdefault(node.url, node)

    def failed(self, node: Endpoint, error: Error) -> float:
        """Records a failure, moves to the next node if needed, and returns the seconds to pause."""
        with self._lock:
            if node is not self.current:
                return 0
            self._failures += 1
            # One closed connection is normal behind a proxy, where the other nodes may be out of reach.
            if self._failures == 1 and not isinstance(error.__cause__, TimeoutError):
                return 0
            if self._failures % 100 == 2:
                log.warning("%s (trying again)", error)
            urls = list(self._known)
            following = urls.index(node.url) + 1 if node.url in urls else 0
            self.current = self._known[urls[following % len(urls)]]
            return backoff(self._failures // len(urls))

    def request(
        self,
        method: str,
        path: str,
        body: bytes,
        is_abandoned: Callable[[], bool],
        timeout: float = 30,
        headers: Mapping[str, str] | None = None,
    ) -> bytes:
        """Repeats a request on a connection of its own, until it succeeds, is refused or is abandoned."""
        failures = 0
        while True:
            node = self.current
            try:
                with closing(Connection(node)) as connection:
                    return connection.request(method, path, body, timeout, headers)
            except Error as error:
                if not is_retryable(error) or is_abandoned():
                    raise
                failures += 1
                time.sleep(max(self.failed(node, error), backoff(failures)))


class _Following(Transport):
    """Connections for the code of tasks. They go wherever the session has found a node that works."""

    def __init__(self, kind: type[Channel], nodes: Nodes) -> None:
        super().__init__(kind, [nodes.current], _RETRY_SECONDS)
        self._nodes = nodes

    @property
    def node(self) -> Endpoint:
        return self._nodes.current

    def failed(self, node: Endpoint, error: Error) -> None:
        """The session notices that itself."""

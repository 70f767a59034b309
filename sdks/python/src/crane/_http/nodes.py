"""The nodes that a worker knows, and the one that it uses now."""

import logging
import math
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import closing, suppress

from .._errors import Error, is_retryable
from .._support import greenlets
from .caller import Caller, caller
from .channel import AsyncChannel, BlockingChannel, Channel
from .connection import Connection, backoff
from .endpoint import Endpoint
from .outages import is_outage, recognized
from .transport import Transport

log = logging.getLogger("crane")

_RETRY_SECONDS = 15
# In an outage of its store, a node answers some requests and fails others.
_WARNING_SECONDS = 30
_PROBE_SECONDS = 3
_PROBE_WAIT_SECONDS = 1
_PROBE_VALID_SECONDS = 2

restarted_by_kit: set[str] = set()
"""The URLs of the nodes that a testing kit restarts for its own reasons. Their absence is worth no warning."""


def send(
    node: Endpoint, method: str, path: str, body: bytes, timeout: float, headers: Mapping[str, str] | None = None
) -> tuple[bytes, dict[str, str]]:
    """Sends a request once, on a connection of its own, and returns body and headers of Crane's answer."""
    with closing(Connection(node)) as connection:
        answer = connection.request(method, path, body, timeout, headers)
    recognized(node, method, path, connection.last, answer)
    return answer, connection.last.headers


class _Probe(threading.Thread):
    """Finds out whether an advertised address takes this worker. It may be behind a firewall, or lack its token."""

    def __init__(self, node: Endpoint) -> None:
        super().__init__(name="crane-probe", daemon=True)
        self._node = node
        self._awaited_until = time.monotonic() + _PROBE_WAIT_SECONDS
        self._valid_until = -math.inf
        self.start()

    def run(self) -> None:
        with suppress(Error), closing(Connection(self._node)) as connection:
            connection.request("POST", "/work", b"{}", _PROBE_SECONDS)
            self._valid_until = time.monotonic() + _PROBE_VALID_SECONDS

    @property
    def is_outdated(self) -> bool:
        return not self.is_alive() and time.monotonic() > self._valid_until

    def succeeds(self) -> bool:
        self.join(self._awaited_until - time.monotonic())
        return self._valid_until > -math.inf


class Nodes:
    """The configured servers, followed by the nodes that responses name. Threads share it."""

    def __init__(self, configured: list[Endpoint]) -> None:
        self.current: Endpoint = configured[0]
        self.has_served = False
        """Until then, a foreign refusal more likely means a wrong address than an outage."""
        self._configured = configured
        self._probes: dict[str, _Probe] = {}
        self._named: list[str] = []
        self._known = {node.url: node for node in configured}
        self._failures = 0
        self._warned_at = -math.inf
        self._is_logged_away = False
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

    def succeeded(self, at: Endpoint, named: list[str] | None = None) -> None:
        """Records a response, and the nodes that it names."""
        with self._lock:
            if at is not self.current:
                return
            if self._is_logged_away:
                log.info("connected to %s", self.current.shown)
            self._failures, self._is_logged_away = 0, False
            if not named or named == self._named:
                return
            self._named, self._probes = named, {}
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
            if (
                self._failures > 1
                and node.url not in restarted_by_kit
                and time.monotonic() > self._warned_at + _WARNING_SECONDS
            ):
                self._warned_at, self._is_logged_away = time.monotonic(), True
                log.warning("%s (trying again)", error)
        following = self.following(node)
        with self._lock:
            if node is self.current:
                self.current = following
            return backoff(self._failures // len(self._known))

    def following(self, node: Endpoint) -> Endpoint:
        """The next node in turn that is configured or answers. It may block for a second."""
        with self._lock:
            urls = list(self._known)
            at = urls.index(node.url) + 1 if node.url in urls else 0
            turns = [self._known[url] for url in urls[at:] + urls[:at]]
            for one in turns:
                if self.is_for(one.url):
                    break
                if one.url not in self._probes or self._probes[one.url].is_outdated:
                    self._probes[one.url] = _Probe(one)
            probes = self._probes
        found = next(one for one in turns if self.is_for(one.url) or probes[one.url].succeeds())
        return current if (current := self.current).url == found.url else found

    def again(self, node: Endpoint, error: Error, failures: int) -> Endpoint:
        """Pauses after so many failures of one request, and returns the node for its next try.

        The request goes to each in turn, since a node that answers polls may still be cut off from its run.
        """
        began, pause = time.monotonic(), self.failed(node, error)
        if failures > 1:
            node, pause = self.following(node), backoff(failures - 1)
        greenlets.sleep(max(0, began + pause - time.monotonic()))
        return node if failures > 1 else self.current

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
        node, failures = self.current, 0
        while True:
            try:
                return send(node, method, path, body, timeout, headers)[0]
            except Error as error:
                if not (is_outage(error, len(body)) if self.has_served else is_retryable(error)) or is_abandoned():
                    raise
                failures += 1
                node = self.again(node, error, failures)


class _Following(Transport):
    """Connections for the code of tasks. They go wherever the session has found a node that works."""

    def __init__(self, kind: type[Channel], nodes: Nodes) -> None:
        super().__init__(kind, [nodes.current], _RETRY_SECONDS)
        self._nodes = nodes

    @property
    def node(self) -> Endpoint:
        return self._nodes.current

    def caller(self) -> Caller | None:
        return caller()

    def failed(self, node: Endpoint, error: Error) -> None:
        """The session notices that itself."""

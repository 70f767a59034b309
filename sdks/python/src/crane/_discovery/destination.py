"""Where a worker and the runs of its workflows go: to a server, or to the node in the program's folder."""

import functools
import os
import uuid
from pathlib import Path
from typing import Protocol

from .._http.channel import AsyncChannel, BlockingChannel
from .._http.endpoint import endpoints
from .._http.token_file import Token, default_token
from .._http.transport import Transport
from .._protocol import replay_worker
from .embedded import Attachment, attach

_RETRY_SECONDS = 15


class Settings(Protocol):
    """The settings of a worker that say where it goes."""

    server: str | None
    token: str | None
    proxy: str | None
    data_dir: Path | None


class Destination:
    """A server with the way to it. Arguments that are `None` come from the environment."""

    def __init__(self, server: str | None, token: Token | None, proxy: str | None, node: Attachment | None = None):
        self.server = server
        self.token = token
        self.proxy = proxy
        self.node = node
        self.group = node.group if node else None

    @functools.cached_property
    def blocking(self) -> Transport:
        """Connections whose coroutines never suspend."""
        return Transport(BlockingChannel, endpoints(self.server, self.token, self.proxy), _RETRY_SECONDS)

    @functools.cached_property
    def asynchronous(self) -> Transport:
        """Connections for any event loop."""
        return Transport(AsyncChannel, endpoints(self.server, self.token, self.proxy), _RETRY_SECONDS)

    def new_session(self) -> str:
        """The name of a session. The embedded node knows those of a process that has died."""
        return self.node.new_session() if self.node else uuid.uuid4().hex


def has_server(worker: Settings) -> bool:
    """Whether the program or its environment names a server."""
    return bool(worker.server or os.environ.get("CRANE_SERVER"))


def destination_of(worker: Settings, embeds: bool) -> Destination:
    """The worker's server. Without one, `embeds` starts or joins the embedded node, which blocks for a moment."""
    if replay_worker.is_active():
        # The replays need not be on the server that the program names.
        if server := os.environ.get("CRANE_SERVER"):
            return _named(server, default_token(), os.environ.get("CRANE_PROXY", ""))
        if not worker.server:
            raise ValueError("missing server of a replay worker, which starts no embedded node; set CRANE_SERVER")
    if embeds and not has_server(worker):
        return _embedded(attach(worker.data_dir))
    token = default_token() if worker.token is None else worker.token
    proxy = os.environ.get("CRANE_PROXY", "") if worker.proxy is None else worker.proxy
    return _named(worker.server or os.environ.get("CRANE_SERVER"), token, proxy)


_named = functools.lru_cache(maxsize=16)(Destination)


@functools.lru_cache(maxsize=16)
def _embedded(node: Attachment) -> Destination:
    return Destination(node.server, node.token, "", node)

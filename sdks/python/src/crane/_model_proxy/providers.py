"""The providers that the node serves, as a worker last saw them."""

import asyncio
import time
import weakref
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

from pydantic_core import from_json

from .._engine.host import Host
from .._engine.scope import Scope
from .._errors import Error
from .._http.transport import Transport
from .._support.blocking import finish

Provider = dict[str, Any]

_KEPT_SECONDS = 60
_LOOK_SECONDS = 2

_known: "weakref.WeakKeyDictionary[Host, tuple[float, list[Provider]]]" = weakref.WeakKeyDictionary()
_queues: "weakref.WeakKeyDictionary[Host, asyncio.Lock]" = weakref.WeakKeyDictionary()


def queue(host: Host) -> asyncio.Lock:
    """Keeps the requests on the worker's loop in their order while the node is asked, so equal ones do not swap."""
    return _queues.get(host) or _queues.setdefault(host, asyncio.Lock())


async def listed(host: Host, transport: Transport, deadline: float = float("inf")) -> list[Provider]:
    """Asks the node, unless it has answered lately. Raises `Error`."""
    if (known := _known.get(host)) is None or time.monotonic() > known[0]:
        data, _ = await transport.request("GET", "/proxy", deadline=deadline)
        known = _known[host] = (time.monotonic() + _KEPT_SECONDS, from_json(data)["providers"])
    return known[1]


def has(scope: Scope, host: str, port: object) -> bool:
    """Whether a provider is at this address, as far as the node tells at once."""
    worker = scope.attempt.host
    with suppress(Error, TimeoutError):
        for provider in finish(listed(worker, worker.nodes.blocking, time.monotonic() + _LOOK_SECONDS)):
            url = urlsplit(str(provider["base_url"]))
            if (url.hostname, str(url.port or (443 if url.scheme == "https" else 80))) == (host.lower(), str(port)):
                return True
    return False

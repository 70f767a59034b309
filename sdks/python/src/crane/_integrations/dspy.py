"""The hooks in DSPy, which has an HTTP client and a cache of its own."""

import os
import sys
from typing import Any
from urllib.parse import urlsplit
from weakref import WeakKeyDictionary

from .._engine.scope import current
from .._model_proxy.relay import Relay
from .._model_proxy.routing import is_routed, pieces, pieces_async, relayed, report
from .._support.blocking import finish

_TRANSPORTS = "dspy._vendor.lm15.transports"

_names = WeakKeyDictionary[object, str]()
"""A random name for each attempt, since the cache on disk outlives the process."""


def stream(original: Any, transport: Any, request: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Routes and watches a blocking request."""
    if answer := finish(_send(request, True)):
        return sys.modules[f"{_TRANSPORTS}._sync"].TransportResponse(**answer)
    return original(transport, request, *args, **kwargs)


async def stream_async(original: Any, transport: Any, request: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Routes and watches an async request."""
    if answer := await _send(request, False):
        return sys.modules[f"{_TRANSPORTS}._async"].AsyncTransportResponse(**answer)
    return await original(transport, request, *args, **kwargs)


def get_unless_recorded(original: Any, cache: Any, request: dict[str, Any], /, *args: Any, **kwargs: Any) -> Any:
    """Keeps the cache from answering in a replay what the record has, which would leave those answers unused."""
    if (mark := _mark(request)) and original(cache, mark[0], *args, **kwargs) not in (None, mark[1]):
        return None
    return original(cache, request, *args, **kwargs)


def put_with_attempt(original: Any, cache: Any, request: Any, value: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Gives each answer that a workflow puts into the cache a second entry, with the attempt that has done so."""
    if mark := _mark(request):
        original(cache, *mark, *args, **kwargs)
    return original(cache, request, value, *args, **kwargs)


def _mark(request: dict[str, Any]) -> tuple[dict[str, Any], str] | None:
    """The key and the value of that second entry; `None` outside of a workflow."""
    if scope := current.get():
        attempt = scope.attempt
        return {**request, "crane_run": attempt.task["run_id"]}, _names.setdefault(attempt, os.urandom(8).hex())
    return None


async def _send(request: Any, is_blocking: bool) -> dict[str, Any] | None:
    if (scope := current.get()) is None:
        return None
    if not is_routed(scope, request.method, urlsplit(str(request.url)).path, is_new=True):
        return report(scope, request.method, request.url, request.body)
    broken = getattr(sys.modules[_TRANSPORTS], "ProtocolError", ConnectionResetError)
    if not (relay := await relayed(Relay(scope, is_blocking, broken), request.url, request.headers, request.body)):
        return None

    async def release(_: bool) -> None:
        relay.close()

    body = {"chunks": pieces_async(relay), "release": release}
    if is_blocking:
        body = {"chunks": pieces(relay), "release": lambda is_read: finish(release(is_read))}  # pyright: ignore
    return {"status": relay.status, "reason": "", "headers": relay.headers, "http_version": "HTTP/1.1", **body}

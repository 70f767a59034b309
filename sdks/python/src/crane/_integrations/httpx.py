"""The hook in httpx and httpx2. For a request to a model, it takes the place of the transport that a client has chosen.

The client's authentication, event hooks and logs come before that choice, and see the request as it was made.
"""

import functools
import sys
from collections.abc import AsyncIterator, Iterator
from typing import Any

from .._engine.scope import Scope, current
from .._model_proxy import scripted, unrecorded_io
from .._model_proxy.relay import Relay
from .._model_proxy.routing import is_routed, passing, pieces, pieces_async, relayed
from .._support.blocking import finish

_IN_PROCESS = ("ASGI", "WSGI", "Mock")


def transport_for_url(original: Any, client: Any, url: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Routes and watches the requests of a client."""
    chosen, scope = original(client, url, *args, **kwargs), current.get()
    if scope and (not scope.call or is_routed(scope, "POST", url.path) or scripted.is_scripted(scope)):
        return _Transport(scope, chosen)
    return chosen


class _Transport:
    def __init__(self, scope: Scope, chosen: Any) -> None:
        self._scope = scope
        self._chosen = chosen

    def handle_request(self, request: Any) -> Any:
        if self._is_routed(request) and (response := finish(self._relayed(request, request.read(), True))):
            return response
        with passing():
            return self._chosen.handle_request(request)

    async def handle_async_request(self, request: Any) -> Any:
        if self._is_routed(request) and (response := await self._relayed(request, await request.aread(), False)):
            return response
        with passing():
            return await self._chosen.handle_async_request(request)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._chosen, name)

    def _is_routed(self, request: Any) -> bool:
        if is_routed(self._scope, request.method, request.url.path):
            return True
        if not type(self._chosen).__name__.startswith(_IN_PROCESS):
            # The body of an upload has not been read yet.
            if request.method == "POST" and (body := getattr(request, "_content", None)):
                scripted.refuse_unrouted(self._scope, str(request.url), body)
            unrecorded_io.report_request(str(request.url))
        return False

    async def _relayed(self, request: Any, body: bytes, is_blocking: bool) -> Any:
        httpx: Any = sys.modules[request.url.__module__.partition(".")[0]]
        relay = Relay(self._scope, is_blocking, httpx.RemoteProtocolError)
        relay = await relayed(relay, str(request.url), request.headers.items(), body)
        return relay and httpx.Response(relay.status, headers=relay.headers, stream=_stream_class(httpx)(relay))


@functools.cache
def _stream_class(httpx: Any) -> Any:
    class Stream(httpx.SyncByteStream, httpx.AsyncByteStream):
        def __init__(self, relay: Relay) -> None:
            self._relay = relay

        def __iter__(self) -> Iterator[bytes]:
            return pieces(self._relay)

        def __aiter__(self) -> AsyncIterator[bytes]:
            return pieces_async(self._relay)

        def close(self) -> None:
            self._relay.close()

        async def aclose(self) -> None:
            self._relay.close()

    return Stream

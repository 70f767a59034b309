"""The hooks in HTTP clients. Outside of a workflow, each only calls what it has replaced."""

import functools
import json
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from typing import Any

from .._channel import finish
from .._workflows.scope import Scope, current
from . import routes
from .relay import Relay

_PATCHED = "__crane_patched__"


def patch_httpx(httpx: Any) -> None:
    """Takes the place of the transport for requests to models, whichever one a client has chosen for them.

    The client's authentication, event hooks and logs come before that choice, and see the request as it was made.
    """

    class Stream(httpx.SyncByteStream, httpx.AsyncByteStream):
        def __init__(self, relay: Relay) -> None:
            self._relay = relay

        def __iter__(self) -> Iterator[bytes]:
            while data := finish(self._relay.read()):
                yield data

        async def __aiter__(self) -> AsyncIterator[bytes]:
            while data := await self._relay.read():
                yield data

        def close(self) -> None:
            self._relay.close()

        async def aclose(self) -> None:
            self._relay.close()

    async def relayed(relay: Relay, request: Any, body: bytes) -> Any:
        if not (route := await relay.route(str(request.url), body)):
            return None
        await relay.send(route, request.headers.items(), body)
        return httpx.Response(relay.status, headers=relay.headers, stream=Stream(relay))

    class Transport:
        def __init__(self, scope: Scope, chosen: Any) -> None:
            self._scope = scope
            self._chosen = chosen

        def handle_request(self, request: Any) -> Any:
            response = request.method == "POST" and finish(relayed(Relay(self._scope, True), request, request.read()))
            return response or self._chosen.handle_request(request)

        async def handle_async_request(self, request: Any) -> Any:
            response = request.method == "POST" and await relayed(
                Relay(self._scope, False), request, await request.aread()
            )
            return response or await self._chosen.handle_async_request(request)

        def __getattr__(self, name: str) -> Any:
            return getattr(self._chosen, name)

    def transport_for_url(choose: Any, client: Any, url: Any) -> Any:
        chosen, scope = choose(client, url), current.get()
        return Transport(scope, chosen) if scope and routes.may_be_for_model(url.path) else chosen

    for cls in (httpx.Client, httpx.AsyncClient):
        _replace(cls, "_transport_for_url", transport_for_url)


def watch_aiohttp(aiohttp: Any) -> None:
    """Reports the model calls that go through aiohttp, which are not recorded."""

    def request(send: Any, session: Any, method: str, str_or_url: Any, **options: Any) -> Any:
        _report(method, str_or_url, options.get("data") or options.get("json"))
        return send(session, method, str_or_url, **options)

    _replace(aiohttp.ClientSession, "_request", request)


def watch_requests(requests: Any) -> None:
    """Reports the model calls that go through requests, which are not recorded."""

    def request(send: Any, session: Any, request: Any, **options: Any) -> Any:
        _report(getattr(request, "method", ""), getattr(request, "url", ""), getattr(request, "body", None))
        return send(session, request, **options)

    _replace(requests.Session, "send", request)


def _report(method: object, url: object, body: object) -> None:
    if (scope := current.get()) and str(method).upper() == "POST":
        with suppress(TypeError, ValueError):
            if not isinstance(body, bytes) and routes.may_be_for_model(routes.place(str(url))):
                body = (body if isinstance(body, str) else json.dumps(body)).encode()
            if isinstance(body, bytes) and routes.looks_like_model_call(str(url), body):
                scope.attempt.host.report_unrecorded(scope.attempt, routes.place(str(url)))


def _replace(cls: Any, name: str, hook: Any) -> None:
    """Has a method call the hook, with the original as its first argument. A library may be loaded under two names."""
    original = getattr(cls, name)
    if not hasattr(original, _PATCHED):

        @functools.wraps(original)
        def method(*args: Any, **kwargs: Any) -> Any:
            return hook(original, *args, **kwargs)

        setattr(method, _PATCHED, True)
        setattr(cls, name, method)

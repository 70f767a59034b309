"""The hooks in HTTP clients. Outside of a workflow, each only calls what it has replaced.

Until `instrument` is called, they only watch.
"""

import contextvars
import sys
from collections.abc import AsyncIterator, Generator, Iterable, Iterator
from contextlib import contextmanager
from typing import Any
from urllib.parse import urlsplit

from .._engine.scope import Scope, current
from .._patches.imports import replace
from .._support.blocking import finish
from . import routes, unrecorded_io
from .relay import Relay

is_passing = contextvars.ContextVar("crane_passing", default=False)
"""Set while httpx sends a request itself."""

_IN_PROCESS = ("ASGI", "WSGI", "Mock")

_is_routing = False


def start_routing() -> None:
    """Has the hooks send the requests to models to the node."""
    global _is_routing
    _is_routing = True


def is_routed(scope: Scope, method: object, path: str, is_new: bool = False) -> bool:
    """Whether a request is worth a `Relay`. `is_new` is for a client that the first rules have not recorded."""
    if is_new and scope.attempt.record.follows_first_rules:
        return False
    return _is_routing and str(method).upper() == "POST" and routes.may_be_for_model(path)


async def relayed(relay: Relay, url: str, headers: Iterable[tuple[str, str]], body: bytes) -> Relay | None:
    """Sends a request to the node, if that serves it, and waits for the beginning of the answer."""
    if route := await relay.route(url, body):
        await relay.send(route, headers, body)
        return relay
    if not routes.looks_like_model_call(url, body):
        unrecorded_io.report_request(url)
    return None


def report(scope: Scope, method: object, url: str, body: bytes | None) -> None:
    """Tells of a request that goes its own way."""
    if _is_routing and str(method).upper() == "POST" and body and routes.looks_like_model_call(url, body):
        scope.attempt.host.report_unrecorded(scope.attempt, routes.place(url))
    else:
        unrecorded_io.report_request(url)


def patch_httpx(httpx: Any) -> None:
    """Takes the place of the transport for requests to models, whichever one a client has chosen for them.

    The client's authentication, event hooks and logs come before that choice, and see the request as it was made.
    """

    class Stream(httpx.SyncByteStream, httpx.AsyncByteStream):
        def __init__(self, relay: Relay) -> None:
            self._relay = relay

        def __iter__(self) -> Iterator[bytes]:
            return _pieces(self._relay)

        def __aiter__(self) -> AsyncIterator[bytes]:
            return _pieces_async(self._relay)

        def close(self) -> None:
            self._relay.close()

        async def aclose(self) -> None:
            self._relay.close()

    class Transport:
        def __init__(self, scope: Scope, chosen: Any) -> None:
            self._scope = scope
            self._chosen = chosen

        def handle_request(self, request: Any) -> Any:
            if self._is_routed(request) and (response := finish(self._relayed(request, request.read(), True))):
                return response
            return self._chosen.handle_request(request)

        async def handle_async_request(self, request: Any) -> Any:
            if self._is_routed(request) and (response := await self._relayed(request, await request.aread(), False)):
                return response
            with _passing():
                return await self._chosen.handle_async_request(request)

        def __getattr__(self, name: str) -> Any:
            return getattr(self._chosen, name)

        def _is_routed(self, request: Any) -> bool:
            if is_routed(self._scope, request.method, request.url.path):
                return True
            if not type(self._chosen).__name__.startswith(_IN_PROCESS):
                unrecorded_io.report_request(str(request.url))
            return False

        async def _relayed(self, request: Any, body: bytes, is_blocking: bool) -> Any:
            relay = await relayed(Relay(self._scope, is_blocking), str(request.url), request.headers.items(), body)
            return relay and httpx.Response(relay.status, headers=relay.headers, stream=Stream(relay))

    def transport_for_url(choose: Any, client: Any, url: Any) -> Any:
        chosen, scope = choose(client, url), current.get()
        return Transport(scope, chosen) if scope and (not scope.call or is_routed(scope, "POST", url.path)) else chosen

    for cls in (httpx.Client, httpx.AsyncClient):
        replace(cls, "_transport_for_url", transport_for_url)


def patch_requests(requests: Any) -> None:
    """Takes the place of the adapter, so that the session's hooks see the response."""

    class Raw:
        def __init__(self, relay: Relay) -> None:
            self.close = relay.close
            self._relay = relay
            self._rest = b""

        def read(self, size: int | None = None, **_: object) -> bytes:
            if size is None:
                return b"".join([self.read(len(self._rest)), *_pieces(self._relay)])
            data = self._rest or (finish(self._relay.read()) if size else b"")
            self._rest = data[size:]
            return data[:size]

        def stream(self, size: int | None = None, **_: object) -> Iterator[bytes]:
            while data := self.read(size or 2**16):
                yield data

    class Adapter:
        def __init__(self, scope: Scope, chosen: Any) -> None:
            self._scope = scope
            self._chosen = chosen

        def send(self, request: Any, **options: Any) -> Any:
            body = request.body.encode() if isinstance(request.body, str) else request.body
            body = body if isinstance(body, bytes) else None
            if body is None or not is_routed(self._scope, request.method, urlsplit(str(request.url)).path, is_new=True):
                report(self._scope, request.method, request.url, body)
            elif relay := finish(relayed(Relay(self._scope, True), request.url, request.headers.items(), body)):
                response = requests.Response()
                response.status_code, response.raw, response.connection = relay.status, Raw(relay), self._chosen
                response.url, response.request, response.reason, response.encoding = request.url, request, "", "utf-8"
                response.headers.update(relay.headers)
                return response
            return self._chosen.send(request, **options)

        def __getattr__(self, name: str) -> Any:
            return getattr(self._chosen, name)

    def get_adapter(choose: Any, session: Any, url: str) -> Any:
        chosen, scope = choose(session, url), current.get()
        return Adapter(scope, chosen) if scope else chosen

    replace(requests.Session, "get_adapter", get_adapter)


def patch_dspy(transports: Any) -> None:
    """DSPy brings a client of its own, whose module for blocking or for async requests this is."""
    types: Any = sys.modules[f"{transports.__package__}._types"]

    async def send(request: Any, is_blocking: bool) -> dict[str, Any] | None:
        if (scope := current.get()) is None:
            return None
        if not is_routed(scope, request.method, urlsplit(str(request.url)).path, is_new=True):
            return report(scope, request.method, request.url, request.body)
        if not (relay := await relayed(Relay(scope, is_blocking), request.url, request.headers, request.body)):
            return None

        async def release(_: bool) -> None:
            relay.close()

        body = {"chunks": _pieces_async(relay), "release": release}
        if is_blocking:
            body = {"chunks": _pieces(relay), "release": lambda is_read: finish(release(is_read))}  # pyright: ignore
        return {"status": relay.status, "reason": "", "headers": relay.headers, "http_version": "HTTP/1.1", **body}

    def stream(plain: Any, transport: Any, request: Any) -> Any:
        answer = finish(send(request, True))
        return types.TransportResponse(**answer) if answer else plain(transport, request)

    async def stream_async(plain: Any, transport: Any, request: Any) -> Any:
        answer = await send(request, False)
        return types.AsyncTransportResponse(**answer) if answer else await plain(transport, request)

    for name, method, hook in (
        ("StdlibTransport", "stream", stream),
        ("StdlibAsyncTransport", "_do_stream", stream_async),
    ):
        if hasattr(cls := getattr(transports, name, None), method):
            replace(cls, method, hook)


def _pieces(relay: Relay) -> Iterator[bytes]:
    while data := finish(relay.read()):
        yield data


async def _pieces_async(relay: Relay) -> AsyncIterator[bytes]:
    while data := await relay.read():
        yield data


@contextmanager
def _passing() -> Generator[None, None, None]:
    token = is_passing.set(True)
    try:
        yield
    finally:
        is_passing.reset(token)

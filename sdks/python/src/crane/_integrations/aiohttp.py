"""The hook in aiohttp. A request to a model gets a response of aiohttp's own class, whose body comes from a `Relay`."""

import asyncio
import functools
import http
import sys
from contextlib import suppress
from types import SimpleNamespace
from typing import Any

from .._engine.scope import current
from .._model_proxy import routing, unrecorded_io
from .._model_proxy.relay import Relay

_BUFFER_BYTES = 2**26


async def request(original: Any, session: Any, method: str, str_or_url: Any, /, *args: Any, **options: Any) -> Any:
    """Routes and watches the requests of a session."""
    # A client that has aiohttp as the transport of httpx has passed that hook already.
    if (scope := current.get()) is None or unrecorded_io.is_passing.get():
        return await original(session, method, str_or_url, *args, **options)
    aiohttp: Any = sys.modules["aiohttp"]
    url = session._build_url(str_or_url)
    url = url.update_query(options["params"]) if options.get("params") else url
    body = _body(session, options)
    if body is not None and routing.is_routed(scope, method, url.path, is_new=True):
        headers = session._prepare_headers(options.get("headers"))
        if relay := await routing.relayed(
            Relay(scope, False, aiohttp.ClientPayloadError), str(url), headers.items(), body
        ):
            response = _response_class(aiohttp)(relay, aiohttp.RequestInfo(url, "POST", headers, url))
            check = options.get("raise_for_status")
            check = session._raise_for_status if check is None else check
            if callable(check):
                await check(response)  # pyright: ignore[reportGeneralTypeIssues]
            elif check:
                response.raise_for_status()
            return response
    else:
        routing.report(scope, method, str(url), body)
    return await original(session, method, str_or_url, *args, **options)


def _body(session: Any, options: dict[str, Any]) -> bytes | None:
    data: object = options.get("data")
    if data is None and options.get("json") is not None:
        data = session.json_serialize(options["json"])
    return data.encode() if isinstance(data, str) else bytes(data) if isinstance(data, bytes | bytearray) else None


@functools.cache
def _response_class(aiohttp: Any) -> Any:
    multidict: Any = sys.modules["multidict"]

    def nothing(*_: object, **__: object) -> None:
        pass

    class Content(aiohttp.StreamReader):
        """Reads from the relay only when its reader wants more."""

        def __init__(self, relay: Relay) -> None:
            protocol = SimpleNamespace(
                _reading_paused=False, connected=True, pause_reading=nothing, resume_reading=nothing
            )
            aiohttp.StreamReader.__init__(self, protocol, _BUFFER_BYTES, loop=asyncio.get_running_loop())
            self._relay = relay

        async def _wait(self, _: str) -> None:
            content: Any = self
            if data := await self._relay.read():
                content.feed_data(data)
            else:
                content.feed_eof()

    class Response(aiohttp.ClientResponse):
        """Its constructor wants a connection, so this sets what the methods for reading use."""

        def __init__(self, relay: Relay, request: Any) -> None:
            self._relay = relay
            self._cache: dict[str, Any] = {}
            self.method, self.status, self.version, self.reason = "POST", relay.status, aiohttp.HttpVersion11, ""
            with suppress(ValueError):
                self.reason = http.HTTPStatus(relay.status).phrase
            self._url = self._real_url = request.url
            self._request_info = request
            self._headers = multidict.CIMultiDictProxy(multidict.CIMultiDict(relay.headers))
            self._raw_headers = tuple((name.encode(), value.encode()) for name, value in relay.headers)
            self._history = self._traces = ()
            self._body = self._connection = None
            self._loop = asyncio.get_running_loop()
            self._closed, self._released = True, False
            self.content = Content(relay)

        def _resolve_charset(self, *_: object) -> str:
            return "utf-8"

        def close(self) -> None:
            self._relay.close()

        release = close

    return Response

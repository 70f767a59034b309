"""The hook in requests. It takes the place of the adapter, so that the session's hooks see the response."""

import sys
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlsplit

from .._engine.scope import Scope, current
from .._model_proxy.relay import Relay
from .._model_proxy.routing import is_routed, passing, pieces, relayed, report
from .._support.blocking import finish


def get_adapter(original: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Routes and watches the requests of a session."""
    chosen, scope = original(*args, **kwargs), current.get()
    return _Adapter(scope, chosen) if scope else chosen


class _Raw:
    def __init__(self, relay: Relay) -> None:
        self.close = relay.close
        self._relay = relay
        self._rest = b""

    def read(self, size: int | None = None, **_: object) -> bytes:
        if size is None:
            return b"".join([self.read(len(self._rest)), *pieces(self._relay)])
        data = self._rest or (finish(self._relay.read()) if size else b"")
        self._rest = data[size:]
        return data[:size]

    def stream(self, size: int | None = None, **_: object) -> Iterator[bytes]:
        while data := self.read(size or 2**16):
            yield data


class _Adapter:
    def __init__(self, scope: Scope, chosen: Any) -> None:
        self._scope = scope
        self._chosen = chosen

    def send(self, request: Any, **options: Any) -> Any:
        body = request.body.encode() if isinstance(request.body, str) else request.body
        body = body if isinstance(body, bytes) else None
        broken = sys.modules["requests"].exceptions.ChunkedEncodingError
        if body is None or not is_routed(self._scope, request.method, urlsplit(str(request.url)).path, is_new=True):
            report(self._scope, request.method, request.url, body)
        elif relay := finish(relayed(Relay(self._scope, True, broken), request.url, request.headers.items(), body)):
            response = sys.modules["requests"].Response()
            response.status_code, response.raw, response.connection = relay.status, _Raw(relay), self._chosen
            response.url, response.request, response.reason, response.encoding = request.url, request, "", "utf-8"
            response.headers.update(relay.headers)
            return response
        with passing():
            return self._chosen.send(request, **options)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._chosen, name)

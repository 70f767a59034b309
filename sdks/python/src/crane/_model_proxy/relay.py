"""Carries one request to the model proxy, and its answer back. The coroutines serve both kinds of connection.

The client gets what the provider has said, and never a failure of Crane:

    the node is away, or its connection breaks    the request is repeated, and joins its call
    a stream goes on as another answer            the function runs again from the top
    the node has fenced the attempt               the function leaves, as for a suspension

It uses the SDK's own connections, so the client's proxy, timeouts and logs never see the address.
"""

import asyncio
import hashlib
import re
import uuid
import zlib
from collections.abc import Generator, Iterable
from concurrent.futures import Future
from contextlib import contextmanager, nullcontext
from typing import Any, NoReturn, cast

from .._engine import calls, pool_jobs
from .._engine.order import Arrival, Order
from .._engine.scope import Abandoned, Scope, running_loop
from .._engine.traffic import Exit, Traffic
from .._errors import ApiError, Error, Unreachable
from .._http.connection import backoff
from .._http.outages import is_outage, is_too_large
from .._http.transport import Incoming
from . import providers, routes, scripted, unrecorded_io
from .answer_ids import AnswerIds
from .routes import Route

# After this silence the request is repeated, in case the node has vanished. The model's own timeout is the node's.
_SILENCE_SECONDS = 75
_SPIN_SECONDS = 0.01
_CONNECTION_HEADERS = {"connection", "content-length", "keep-alive", "te", "transfer-encoding", "upgrade"}
_UNSENT_HEADERS = _CONNECTION_HEADERS | {"accept-encoding", "content-type", "expect", "host", "user-agent"}
_CREDENTIALS = re.compile("authorization|api-?key|cookie|token$|^x-crane-")
# With this last byte, the node says that the provider has broken its stream off.
_BREAK = b"\xff"
_KEYS = ("authorization", "api-key", "x-api-key", "x-goog-api-key")
# The events after which a client takes a stream for complete.
_LAST_EVENT = re.compile(
    rb'^data: ?\[DONE\]|^(?:event: ?|data: ?\{"type": ?")(?:response\.(?:completed|incomplete|failed)|message_stop)'
    rb'|^(?:event: ?|data:.*"event_type": ?")interaction\.completed',
    re.MULTILINE,
)


class _Stuck(Exception):
    """The request cannot get its answer in this attempt."""

    def __init__(self, exit: Exit) -> None:
        self.exit: Exit = exit


class Relay:
    """One request of a scope. After `send` it has `status` and `headers`. Its coroutines may raise `Abandoned`."""

    def __init__(self, scope: Scope, is_blocking: bool, break_error: type[Exception] = ConnectionResetError) -> None:
        """`break_error` is what the client's library raises if a connection ends before its response does."""
        self._break_error = break_error
        self.status = 0
        self.headers: list[tuple[str, str]] = []
        self._scope = scope
        self._host = host = scope.attempt.host
        self._is_blocking = is_blocking
        self._transport = host.nodes.blocking if is_blocking else host.nodes.asynchronous
        self._request: tuple[str, bytes, dict[str, str]] = ("", b"", {})
        self._incoming: Incoming | None = None
        self._call: tuple[int, str | None, str | None] | None = None
        self._is_stream = self._is_broken = False
        self._failures = 0
        self._pending = b""
        self._ids = AnswerIds()
        self._delivered = self._checksum = self._number = 0
        self._order: Order | None = None
        """Set while the request has a place in that order."""

    async def route(self, url: str, body: bytes, is_compressed: bool) -> Route | None:
        """Where the proxy serves a request. One for a model that it does not serve is reported."""
        if pool_jobs.has_outlived(self._scope):
            return None
        is_on_loop = not self._is_blocking and running_loop() is self._host.loop
        # A replay may have the list at once, so a timer that fires meanwhile races with the request.
        if order := self._order_of_scope() if is_on_loop else None:
            order.unrouted += 1
        try:
            async with providers.queue(self._host) if is_on_loop else nullcontext():
                listed = await self._providers()
        finally:
            if order:
                order.unrouted -= 1
        route = routes.own(url, listed)
        if not route and not routes.is_other_interaction(url, body):
            route = routes.configured(url, listed)
        route = route or scripted.route(self._scope, url, body)
        if route and not route.is_accepted:
            return unrecorded_io.report_old_node(url)
        if route and (route.is_added or route.deployment is not None):
            route = None if self._scope.attempt.record.follows_first_rules else route
        # The node reads no compressed body. Its refusal is still better than a test that reaches a real provider.
        if route and route.origin and is_compressed and not scripted.is_scripted(self._scope):
            return unrecorded_io.report_model_call(self._scope, url)
        if not route and routes.looks_like_model_call(url, body):
            unrecorded_io.report_model_call(self._scope, url)
        return route

    async def send(self, route: Route, headers: Iterable[tuple[str, str]], body: bytes) -> None:
        """Sends the request once all before it is durable, and waits for the beginning of the answer."""
        await self._check_scope()
        calls.check_awaited(self._scope)
        sent, body = _sent(route, headers), route.body(body)
        sent["x-crane-request"] = id = uuid.uuid4().hex
        # Equal requests get their answers in the order in which the node has them.
        if earlier := self._begin(body, id):
            sent["x-crane-after"] = earlier
        sent["x-crane-mark-break"] = "1"
        if names := [name for name, is_on_state in list(self._traffic.state_tools.items()) if is_on_state]:
            sent["x-crane-state-tools"] = ",".join(names)
        self._request = (f"{self._traffic.address(self._scope)}/{route.path}", body, sent)
        self._traffic.lacks_ids |= route.path.startswith("gemini/")
        try:
            await self._open_key()
            self._pending = await self._receive()
            if not self._is_stream:
                await self._take_turn()
        except BaseException:
            self.close()
            raise
        finally:
            if self._traffic.asking.get(self._twin) == id:
                self._traffic.asking.pop(self._twin, None)

    async def read(self) -> bytes:
        """The next bytes of the answer, or none at its end."""
        data, self._pending = self._pending, b""
        if not data and self._incoming:
            data = await self._receive()
        if self._order:
            last = _LAST_EVENT.search(data)
            if last and last.start():
                data, self._pending = data[: last.start()], data[last.start() :]
            elif last or not data:
                await self._take_turn()
        self._delivered += len(data)
        self._checksum = zlib.crc32(data, self._checksum)
        self._ids.note(self._traffic, data, self._is_stream)
        if self._is_broken and not data:
            raise self._break_error("the provider broke its answer off; run `crane runs show` to see the cause")
        return data

    def close(self) -> None:
        """Stops reading. The call goes on at the node."""
        if order := self._order:
            self._order = None
            order.requests.discard(self._number)
        self._disconnect()

    def _disconnect(self) -> None:
        if incoming := self._incoming:
            self._incoming = None
            incoming.close()

    def _order_of_scope(self) -> Order | None:
        with self._host.lock:
            return None if self._scope.is_closed else self._scope.attempt.order_of(self._scope)

    async def _providers(self) -> list[providers.Provider]:
        while True:
            try:
                return await providers.listed(self._host, self._transport)
            except Error as error:
                if not is_outage(error):
                    self._fail(error)
            await self._pause()
            await self._check_scope()

    def _begin(self, body: bytes, id: str) -> str | None:
        """Gives the request its place in the scope. Returns the id of an equal one that may still be on its way."""
        attempt = self._scope.attempt
        with self._host.lock:
            self._traffic = Traffic.of(attempt)
            self._traffic.count(self._scope, len(body))
            if not self._is_blocking and running_loop() is self._host.loop and not self._scope.is_closed:
                self._order = order = attempt.order_of(self._scope)
                self._number = order.begun = order.begun + 1
                order.requests.add(self._number)
            self._twin = (self._scope.id, hashlib.blake2b(body, digest_size=16).digest())
            earlier, self._traffic.asking[self._twin] = self._traffic.asking.get(self._twin), id
        return earlier

    async def _take_turn(self) -> None:
        """Waits until the end of the answer may reach the client."""
        order, self._order = self._order, None
        if not order:
            return
        turn: asyncio.Future[None] = self._host.loop.create_future()
        name = (self._call and self._call[1]) or f"request {self._number}"

        def deliver() -> None:
            if not turn.done():
                turn.set_result(None)

        try:
            with self._host.lock:
                if order.scope.is_closed or order.is_alone(self._number):
                    return
                order.add(Arrival(name, 0, self._number, deliver, turn.done))
            self._host.idle.watch(self._scope.attempt)
            await turn
        finally:
            order.requests.discard(self._number)
        self._traffic.activity += 1
        await self._check_scope()

    async def _open_key(self) -> None:
        scope, attempt = self._scope, self._scope.attempt
        with self._host.lock:
            # A worker that stops begins nothing new, but lets its steps end.
            is_withheld = self._host.is_draining and not scope.id and not self._holds_loop
            attempt.exchange.has_withheld |= is_withheld
            durable = self._traffic.durable(attempt, self._is_blocking)
        if is_withheld:
            await self._park(None)
        if durable:
            with self._working():
                await self._wait(durable)

    async def _receive(self) -> bytes:
        try:
            with self._working():
                while (data := await self._try_to_receive()) is None:
                    self._disconnect()
                    await self._pause()
            await self._check_scope()
        except _Stuck as stuck:
            await self._park(stuck.exit)
        except BaseException:
            self.close()
            raise
        self._failures = 0
        self._is_broken = data.endswith(_BREAK)
        if self._is_broken or (self._incoming and self._incoming.response.is_complete):
            self._disconnect()
        return data.removesuffix(_BREAK)

    async def _try_to_receive(self) -> bytes | None:
        await self._check_scope()
        try:
            return await (self._incoming.read() if self._incoming else self._connect())
        except (Unreachable, ApiError):
            return None

    async def _connect(self) -> bytes | None:
        """Returns the first bytes that the client does not have yet, or `None` for another try."""
        node, (target, body, sent) = self._host.nodes.current, self._request
        request = node.encode("POST", target, body, sent)
        self._incoming = incoming = await self._transport.open(node, request, _SILENCE_SECONDS)
        status, headers = incoming.response.status, incoming.response.headers
        refusal = headers.get("x-crane-refused")
        if refusal in ("budget", "ended"):
            raise _Stuck("suspend")
        is_stream = status < 300 and "event-stream" in headers.get("content-type", "")
        # An answer that the client gets whole can be exchanged for another until its last byte.
        data = await (incoming.read() if is_stream else incoming.read_all())
        call = (status, headers.get("x-crane-step"), headers.get("x-crane-attempt"))
        if refusal == "unavailable" or not (refusal or call[1] or _is_for_client(status, headers, data, len(body))):
            return None
        if self._delivered:
            return await self._skip(incoming, call, data)
        self.status, self._call, self._is_stream = status, call, is_stream
        self.headers = [(name, value) for name, value in headers.items() if name not in _CONNECTION_HEADERS]
        return data

    async def _skip(self, incoming: Incoming, call: object, data: bytes) -> bytes:
        left, checksum = self._delivered, 0
        while call == self._call and data and len(data) < left:
            left, checksum = left - len(data), zlib.crc32(data, checksum)
            data = await incoming.read()
        if call != self._call or not data or zlib.crc32(data[:left], checksum) != self._checksum:
            raise _Stuck("release")
        return data[left:] or await incoming.read()

    async def _park(self, exit: Exit | None) -> NoReturn:
        self.close()
        attempt = self._scope.attempt
        with self._host.lock:
            ended = self._traffic.park(self._scope, exit, self._holds_loop)
            # The node may have ended the attempt, or only the step around the request.
            attempt.outbox.wants_news = True
            attempt.push()
        await self._wait(ended)
        raise Abandoned

    def _fail(self, error: Error) -> NoReturn:
        is_old = isinstance(error, ApiError) and error.status == 404
        reason = "it has none; upgrade it, or do without crane.instrument()" if is_old else error
        with self._host.lock:
            self._scope.attempt.fail(Error(f"cannot use the model proxy of the node: {reason}"))
        raise Abandoned

    async def _check_scope(self) -> None:
        if self._scope.is_closed or self._scope.attempt.is_over:
            # A framework that swallows even this and tries again must not stall the other workflows.
            await self._transport.sleep(_SPIN_SECONDS)
            raise Abandoned

    async def _pause(self) -> None:
        if self._failures:
            await self._transport.sleep(backoff(self._failures - 1))
        self._failures += 1

    async def _wait(self, future: "Future[Any]") -> None:
        if self._is_blocking:
            future.result()
        else:
            await asyncio.wrap_future(future)

    @property
    def _holds_loop(self) -> bool:
        return self._scope.holds_loop or (self._is_blocking and running_loop() is self._host.loop)

    @contextmanager
    def _working(self) -> Generator[None, None, None]:
        with self._host.lock:
            self._traffic.working += 1
        try:
            yield
        finally:
            with self._host.lock:
                self._traffic.working -= 1
                self._traffic.activity += 1


def _is_for_client(status: int, headers: dict[str, str], data: bytes, sent_bytes: int) -> bool:
    """Whether an answer that names no call is more than the page of an outage."""
    is_of_node = "x-request-id" in headers and "x-content-type-options" in headers and data.lstrip().startswith(b"{")
    return (is_of_node and (status < 500 or b'"error"' in data)) or is_too_large(status, sent_bytes)


def _sent(route: Route, headers: Iterable[tuple[str, str]]) -> dict[str, str]:
    """The node gets the client's credentials only if an entry forwards them. Of a key it gets a fingerprint."""
    given = {
        name.lower(): value for name, value in headers if isinstance(cast(object, value), str) and value.isprintable()
    }
    sent = {
        name: value
        for name, value in given.items()
        if name not in _UNSENT_HEADERS and (name in route.forwarded or not _CREDENTIALS.search(name))
    }
    if key := next((given[name] for name in _KEYS if name in given), None):
        sent["x-crane-key"] = hashlib.sha256(key.encode()).hexdigest()[:16]
    if route.origin:
        sent["x-crane-origin"] = route.origin
    return sent

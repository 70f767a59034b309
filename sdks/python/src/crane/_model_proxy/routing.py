"""What the hooks in HTTP clients share. Until `instrument` is called, they only watch."""

from collections.abc import AsyncIterator, Generator, Iterable, Iterator
from contextlib import contextmanager

from .._engine.scope import Scope
from .._support.blocking import finish
from . import routes, scripted, unrecorded_io
from .relay import Relay
from .unrecorded_io import is_passing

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
    headers = list(headers)
    is_compressed = any(name.lower() == "content-encoding" and text.lower() != "identity" for name, text in headers)
    if route := await relay.route(url, body, is_compressed):
        await relay.send(route, headers, body)
        return relay
    if not routes.looks_like_model_call(url, body):
        unrecorded_io.report_io(f"an HTTP client to {routes.place(url).partition('/')[0]}")
    return None


def report(scope: Scope, method: object, url: str, body: bytes | None) -> None:
    """Tells of a request that goes its own way."""
    if str(method).upper() == "POST" and body:
        scripted.refuse_unrouted(scope, url, body)
    if _is_routing and str(method).upper() == "POST" and body and routes.looks_like_model_call(url, body):
        unrecorded_io.report_model_call(scope, url)
    else:
        unrecorded_io.report_request(url, is_routable=not _is_routing)


def pieces(relay: Relay) -> Iterator[bytes]:
    """The rest of an answer, for a client that blocks."""
    while data := finish(relay.read()):
        yield data


async def pieces_async(relay: Relay) -> AsyncIterator[bytes]:
    """The rest of an answer, for an async client."""
    while data := await relay.read():
        yield data


@contextmanager
def passing() -> Generator[None, None, None]:
    """Marks a request that a hook has seen, for the hooks in whatever then sends it."""
    token = is_passing.set(True)
    try:
        yield
    finally:
        is_passing.reset(token)

"""Notices requests that a workflow's own code makes outside of every step, and that a replay therefore repeats."""

import contextvars
from typing import Any
from urllib.parse import urlsplit

from .._engine.scope import Scope, current
from .._engine.warnings import warn
from .._support import frames, protocols
from . import providers, routes

# Logs, credentials, connections to MCP servers, and files that libraries fetch once.
_HARMLESS = (
    "azure.identity.",
    "botocore.credentials.",
    "botocore.tokens.",
    "botocore.utils.",
    "google.auth.",
    "google.oauth2.",
    "importlib.",
    "logging.",
    "mcp.client.",
    "msal.",
    "opentelemetry.exporter.",
    "tiktoken.",
)
# These report their requests themselves.
_CLIENTS = ("aiohttp.", "dspy.", "http.client.", "urllib3.")
_WEBSOCKETS = ("httpx_ws.", "websocket.", "websockets.")
_USE_HTTP = (
    "Crane cannot record WebSockets, so use the client's HTTP transport, or open and close the connection inside "
    "one step"
)
_GIVE_URL = "make the client inside the workflow with crane.model_url(...) as its base URL, or make the call in a step"

is_passing = contextvars.ContextVar("crane_passing", default=False)
"""Set while httpx or requests sends a request that its hook has seen."""


def outside_of_steps() -> Scope | None:
    """The function of a workflow, if the calling code is its own."""
    scope = current.get()
    return scope if scope and not scope.call and not scope.is_closed else None


def report_io(what: str, advice: str = "move it into a function with @crane.step") -> None:
    """Warns of a request, if a workflow's own code makes it."""
    if (scope := outside_of_steps()) and not _is_within(_HARMLESS):
        problem = f"made a request with {what} at {frames.users_place()}, which each replay makes again"
        warn(scope, "unrecorded_io", f"the workflow's own code {problem}; {advice}")


def report_request(url: str, is_routable: bool = True) -> None:
    """Like `report_io`, for a request of an HTTP client. It `is_routable` if `instrument` reaches that client."""
    if outside_of_steps() and not routes.own(url):
        host = routes.place(url).partition("/")[0]
        path = urlsplit(url).path
        if routes.may_be_for_model(path) and (url.startswith("ws") or _is_within(_WEBSOCKETS)):
            report_io(f"a WebSocket to {host}", _USE_HTTP)
        elif routes.is_spoken(path):
            advice = f"call crane.instrument(), or {_GIVE_URL}" if is_routable else _GIVE_URL
            report_io(f"a model's client to {host}", advice)
        elif routes.may_be_for_model(path):
            report_io(f"a model's client to {host}", protocols.USE_STEP)
        else:
            report_io(f"an HTTP client to {host}")


def report_model_call(scope: Scope, url: str) -> None:
    """Lists a request to a model that goes past the node. A step is the right place for one that it cannot serve."""
    if not (scope.call and protocols.is_unspoken(urlsplit(url).path)):
        scope.attempt.host.report_unrecorded(scope.attempt, routes.place(url))


def report_old_node(url: str) -> None:
    """Like `report_io`, for a request on a route that the node lacks."""
    advice = "this node is too old to record such a request, so upgrade the node, or make the call in a step"
    report_io(f"a model's client to {routes.place(url)}", advice)


def on_putrequest(connection: Any, method: str, url: str, /) -> None:
    """The hook in `http.client`, on which urllib, urllib3 and requests build."""
    if outside_of_steps() and not is_passing.get():
        host = connection.host if connection.port == connection.default_port else f"{connection.host}:{connection.port}"
        scheme = "https" if connection.default_port == 443 else "http"
        report_request(url if "://" in url else f"{scheme}://{host}{url}", is_routable=False)


def on_connection(address: Any, /) -> None:
    """The hook in `socket`, for connections that bypass the known clients."""
    _report_connection(*address[:2])


def on_async_connection(loop: object, protocol_factory: object, host: object = None, port: object = None, /) -> None:
    """The hook in asyncio, for connections that bypass the known clients."""
    _report_connection(host, port)


def on_lookup(loop: object, host: object, port: object, /) -> None:
    """The hook in asyncio for libraries such as anyio, which look up a name and then connect to its number."""
    _report_connection(host.decode() if isinstance(host, bytes) else host, port)


def _report_connection(host: object, port: object) -> None:
    if not host or is_passing.get() or not (scope := outside_of_steps()):
        return
    # Two frames are those of the hook.
    opener = frames.beyond_python(frames.caller(3))
    if opener and not frames.is_sdk(opener) and not _is_within(_CLIENTS) and providers.has(scope, str(host), port):
        if _is_within(_WEBSOCKETS):
            report_io(f"a WebSocket to the provider {host}", _USE_HTTP)
        else:
            report_io(f"a connection of its own to the provider {host}", _GIVE_URL)


def _is_within(packages: tuple[str, ...]) -> bool:
    return any(f"{frames.module_of(one)}.".startswith(packages) for one in frames.outward(frames.caller(1)))

"""Notices requests that a workflow's own code makes outside of every step, and that a replay therefore repeats."""

from typing import Any
from urllib.parse import urlsplit

from .._engine.scope import Scope, current
from .._engine.warnings import warn
from .._support import frames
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
_CLIENTS = ("aiohttp.", "dspy.", "http.client.", "httpcore.", "httpcore2.", "httpx.", "httpx2.", "urllib3.")


def outside_of_steps() -> Scope | None:
    """The function of a workflow, if the calling code is its own."""
    scope = current.get()
    return scope if scope and not scope.call and not scope.is_closed else None


def report_io(what: str, advice: str = "move it into a function with @crane.step") -> None:
    """Warns of a request, if a workflow's own code makes it."""
    if (scope := outside_of_steps()) and not _is_within(_HARMLESS):
        problem = f"makes a request with {what} at {frames.users_place()}, which each replay makes again"
        warn(scope, "unrecorded_io", f"the workflow's own code {problem}; {advice}")


def report_request(url: str) -> None:
    """Like `report_io`, for a request of an HTTP client."""
    if outside_of_steps() and not routes.own(url):
        host = routes.place(url).partition("/")[0]
        if routes.is_spoken(path := urlsplit(url).path):
            advice = "call crane.instrument(), or give the client crane.model_url(...), or make the call in a step"
            report_io(f"a model's client to {host}", advice)
        elif routes.may_be_for_model(path):
            advice = "the model proxy does not speak its protocol, so make the call in a step"
            report_io(f"a model's client to {host}", advice)
        else:
            report_io(f"an HTTP client to {host}")


def on_putrequest(connection: Any, method: str, url: str, /) -> None:
    """The hook in `http.client`, on which urllib, urllib3 and requests build."""
    if outside_of_steps() and not _is_within(("requests.",)):
        host = connection.host if connection.port == connection.default_port else f"{connection.host}:{connection.port}"
        scheme = "https" if connection.default_port == 443 else "http"
        report_request(url if "://" in url else f"{scheme}://{host}{url}")


def on_connection(address: Any, /) -> None:
    """The hook in `socket`, for connections that bypass the known clients."""
    _report_connection(*address[:2])


def on_async_connection(loop: object, protocol_factory: object, host: object = None, port: object = None, /) -> None:
    """The hook in asyncio, for connections that bypass the known clients."""
    _report_connection(host, port)


def _report_connection(host: object, port: object) -> None:
    if not host or not (scope := outside_of_steps()):
        return
    # Two frames are those of the hook.
    opener = frames.beyond_python(frames.caller(3))
    if opener and not frames.is_sdk(opener) and not _is_within(_CLIENTS) and providers.has(scope, str(host), port):
        advice = "give its client crane.model_url(...), or make the call in a step"
        report_io(f"a connection of its own to the provider {host}", advice)


def _is_within(packages: tuple[str, ...]) -> bool:
    return any(f"{frames.module_of(one)}.".startswith(packages) for one in frames.outward(frames.caller(1)))

"""In the runs of a test's server whose models are scripted, no request to a model leaves for a provider."""

import re
from collections.abc import Callable
from typing import NoReturn
from urllib.parse import urlsplit

from .._engine.scope import Abandoned, Scope
from .._errors import Error
from . import routes
from .routes import Route

servers: dict[str, Callable[[BaseException], None]] = {}
"""For the URL of each such server, what tells its test of a failure."""


def is_scripted(scope: Scope) -> bool:
    """Whether the scope belongs to a run of such a server."""
    return bool(servers) and any(map(scope.attempt.host.nodes.is_for, [*servers]))


def route(scope: Scope, url: str, body: bytes) -> Route | None:
    """The route for a model at any address. Fails the workflow if the proxy does not serve the request."""
    if not is_scripted(scope) or not _is_billed(url, body):
        return None
    bases = [url[: slash.start()] for slash in re.finditer("(?<![:/])/", url.partition("?")[0])]
    wires = ("openai", "anthropic", "gemini")
    anywhere = [{"wire": wire, "base_url": base, "accepts": routes.ADDED} for base in bases for wire in wires]
    if not routes.is_other_interaction(url, body) and (found := routes.configured(url, anywhere)):
        return found
    _refuse(scope, url, "the model proxy does not serve such a request, so make it in a step, and stub that step")


def refuse_unrouted(scope: Scope, url: str, body: bytes) -> None:
    """Fails the workflow if a request that goes its own way is for a model."""
    if is_scripted(scope) and _is_billed(url, body):
        _refuse(scope, url, "call crane.instrument() in the program, or stub the step that makes it")


def _is_billed(url: str, body: bytes) -> bool:
    """The proxy serves no interaction with an agent or in the background, but the provider bills it."""
    if routes.may_be_for_model(urlsplit(url).path) and routes.is_other_interaction(url, body):
        return bool(re.search(rb'"(?:agent|model)"\s*:', body))
    return routes.looks_like_model_call(url, body)


def _refuse(scope: Scope, url: str, advice: str) -> NoReturn:
    message = f"server.model cannot answer the request to {routes.place(url)}, and has not let it pass; {advice}"
    host = scope.attempt.host
    for server, tell in [*servers.items()]:
        if host.nodes.is_for(server):
            tell(AssertionError(message))
    with host.lock:
        scope.attempt.fail(Error(message))
    raise Abandoned

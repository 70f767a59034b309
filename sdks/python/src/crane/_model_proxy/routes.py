"""Which requests are for a model, and which route of the model proxy serves them. No network."""

import json
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import unquote, urlsplit

from .._support.protocols import UNSPOKEN

given_out: set[str] = set()
"""The nodes whose addresses `model_url` has returned."""
ADDED = ("responses/compact", "interactions")
"""The routes that older nodes refuse."""

_OPENAI = "chat/completions|responses|responses/compact|responses/input_tokens|embeddings"
_ANTHROPIC = "messages|messages/count_tokens"
_GEMINI = "models/[^:]+(?::|%3A)(?:generateContent|streamGenerateContent|countTokens)"
_VERSION = r"v\d+(?:(?:alpha|beta)\d*)?"
# Other services have a route of this name too, so it counts only where Google has it.
_INTERACTIONS = f"(?:{_VERSION}|locations/[^/]+)/interactions"
_ROUTES = {
    "openai": re.compile(_OPENAI),
    "anthropic": re.compile(_ANTHROPIC),
    "gemini": re.compile(f"{_GEMINI}|interactions"),
}
_OWN = re.compile(r"(.*)/api/v1/proxy/[0-9a-f]{32}\.[\w-]+/[\w-]+/(.+)")
_AZURE = re.compile(f"(.*/openai)(?:/deployments/([^/]+))?/({_OPENAI})")
_VERTEX = re.compile(
    f"(.*)/(v1|v1beta1)((?:/projects/[^/]+/locations/[^/]+)?)/(?:publishers/google/({_GEMINI})|(interactions))"
)
# The old completions, and Gemini's models at other addresses.
_OTHERS = f"{UNSPOKEN}|completions|[^/]+:(?:generateContent|streamGenerateContent)"
_ANY = re.compile(f"/(?:{_OPENAI}|{_ANTHROPIC}|{_GEMINI}|{_INTERACTIONS}|{_OTHERS})$")
_SPOKEN = re.compile(f"/(?:{_OPENAI}|{_ANTHROPIC}|{_GEMINI}|{_INTERACTIONS})$")
_MODEL_MEMBERS = re.compile(rb'"(?:model|contents|anthropic_version)"\s*:|"messages"\s*:\s*\[.*?"role"', re.DOTALL)


@dataclass(frozen=True, slots=True)
class Route:
    """Where a request goes."""

    path: str
    """What follows the address of a scope, with the query."""
    origin: str | None
    """The configured base URL that the client has aimed at."""
    forwarded: frozenset[str] = frozenset()
    """The headers whose values the provider gets from the client."""
    deployment: str | None = None
    """Set for a request to one of Azure's older addresses: the model that its path names, if any."""
    is_added: bool = False
    """Whether older releases have let such a request pass."""
    is_accepted: bool = True
    """Whether the node serves it. One of an older release does not serve what was added."""

    def body(self, given: bytes) -> bytes:
        """At Azure's older addresses the path chooses the model, and at the newer ones the body."""
        if self.deployment:
            with suppress(ValueError, TypeError):
                return json.dumps(json.loads(given) | {"model": self.deployment}).encode()
        return given


def may_be_for_model(path: str) -> bool:
    """Whether a POST to this path is worth a closer look."""
    return bool(_ANY.search(path))


def is_spoken(path: str) -> bool:
    """Whether this path is of a protocol that the proxy speaks."""
    return bool(_SPOKEN.search(path))


def looks_like_model_call(url: str, body: bytes) -> bool:
    """Whether it is a request for a model, and not, say, the `/responses` of a survey."""
    path = urlsplit(url).path
    if not may_be_for_model(path) or _OWN.match(path) or is_other_interaction(url, body):
        return False
    return bool(_MODEL_MEMBERS.search(body))


def is_other_interaction(url: str, body: bytes) -> bool:
    """Whether it is an interaction that the proxy cannot count: with an agent, in the background, or with no model."""
    if not urlsplit(url).path.endswith("/interactions"):
        return False
    with suppress(ValueError, AttributeError, TypeError):
        asked = json.loads(body)
        has_input = "input" in asked or "previous_interaction_id" in asked
        return bool(asked.get("background") or not asked.get("model") or not has_input)
    return True


def place(url: str) -> str:
    """The host and the path of a URL, without its credentials and its query."""
    parts = urlsplit(url)
    return parts.netloc.rpartition("@")[2] + parts.path


def own(url: str, providers: Iterable[Mapping[str, Any]] = ()) -> Route | None:
    """The route for an address from `model_url`, even if a client has kept it from an earlier attempt."""
    found = _OWN.fullmatch(_normal(url))
    if not found or found[1] not in map(_normal, given_out.copy()):
        return None
    return Route(found[2] + _query(url), None, frozenset(name for one in providers for name in _forwarded(one)))


def configured(url: str, providers: Iterable[Mapping[str, Any]]) -> Route | None:
    """The route for a URL below that of a provider."""
    target = _normal(url)
    providers = list(providers)
    for provider in providers:
        wire, base = provider["wire"], _normal(provider["base_url"])
        # A client of Gemini chooses the version itself.
        root = re.sub(f"/{_VERSION}$", "", base) if wire == "gemini" else base
        if wire not in _ROUTES or not target.startswith(f"{root}/"):
            continue
        version, rest = "v1beta" if wire == "gemini" else "v1", target[len(root) + 1 :]
        if wire != "openai" and (found := re.fullmatch(f"({_VERSION})/(.+)", rest)):
            version, rest = found.groups()
        if _ROUTES[wire].fullmatch(rest):
            return _route(provider, f"{wire}/{version}/{rest}{_query(url)}", rest if rest in ADDED else None)
    return _at_azure(target, providers) or _at_vertex(url, providers)


def _at_azure(target: str, providers: list[Mapping[str, Any]]) -> Route | None:
    """The client `AzureOpenAI` takes the older way to a resource whose entry has the newer one."""
    if found := _AZURE.fullmatch(target):
        resource, deployment, rest = found.groups()
        for provider in providers:
            if provider["wire"] == "openai" and _normal(provider["base_url"]) == f"{resource}/v1":
                route = _route(provider, f"openai/v1/{rest}", rest if rest in ADDED else None)
                return replace(route, deployment=unquote(deployment or ""))
    return None


def _at_vertex(url: str, providers: list[Mapping[str, Any]]) -> Route | None:
    """Vertex AI has its version in the middle of a path, and its interactions beside the URL of an entry."""
    if found := _VERTEX.fullmatch(_normal(url)):
        host, version, location, call, interactions = found.groups()
        bases = [f"{host}/{one}{location}/publishers/google" for one in ("v1", "v1beta1")]
        for provider in providers:
            if provider["wire"] == "gemini" and _normal(provider["base_url"]) in bases:
                path = f"gemini/{version}/{call or interactions}{_query(url)}"
                return _route(provider, path, interactions or "v1beta1")
    return None


def _route(provider: Mapping[str, Any], path: str, needs: str | None) -> Route:
    """`needs` is what the node must have announced in `accepts`."""
    is_accepted = not needs or needs in provider.get("accepts", ())
    return Route(path, provider["base_url"], _forwarded(provider), is_added=bool(needs), is_accepted=is_accepted)


def _forwarded(provider: Mapping[str, Any]) -> frozenset[str]:
    return frozenset(name.lower() for name in provider.get("forward_headers", ()))


def _normal(url: str) -> str:
    parts = urlsplit(url)
    host = parts.netloc.rpartition("@")[2].lower().removesuffix(":443" if parts.scheme == "https" else ":80")
    return f"{parts.scheme}://{host}{re.sub('/+', '/', parts.path).rstrip('/')}"


def _query(url: str) -> str:
    """Gemini also takes its key in the query."""
    kept = [pair for pair in urlsplit(url).query.split("&") if pair and not pair.startswith("key=")]
    return "?" + "&".join(kept) if kept else ""

"""Which requests are for a model, and which route of the model proxy serves them. No network."""

import json
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any
from urllib.parse import unquote, urlsplit

given_out: set[str] = set()
"""The nodes whose addresses `model_url` has returned."""

_OPENAI = "chat/completions|responses|responses/input_tokens|embeddings"
_ANTHROPIC = "messages|messages/count_tokens"
_GEMINI = "models/[^:]+(?::|%3A)(?:generateContent|streamGenerateContent|countTokens)"
_VERSION = r"v\d+(?:(?:alpha|beta)\d*)?"
_ROUTES = {"openai": re.compile(_OPENAI), "anthropic": re.compile(_ANTHROPIC), "gemini": re.compile(_GEMINI)}
_OWN = re.compile(r"(.*)/api/v1/proxy/[0-9a-f]{32}\.[\w-]+/[\w-]+/(.+)")
_AZURE = re.compile(f"(.*/openai)(?:/deployments/([^/]+))?/({_OPENAI})")
# Besides the routes of the proxy, those of Bedrock, Vertex and Ollama, and the old completions.
_OTHERS = (
    "completions|api/chat|api/generate|[^/]+:(?:rawPredict|streamRawPredict|generateContent|streamGenerateContent)"
    "|model/.+/(?:converse|converse-stream|invoke|invoke-with-response-stream)"
)
_ANY = re.compile(f"/(?:{_OPENAI}|{_ANTHROPIC}|{_GEMINI}|{_OTHERS})$")
_SPOKEN = re.compile(f"/(?:{_OPENAI}|{_ANTHROPIC}|{_GEMINI})$")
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
    return may_be_for_model(path) and not _OWN.match(path) and bool(_MODEL_MEMBERS.search(body))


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
            return Route(f"{wire}/{version}/{rest}{_query(url)}", provider["base_url"], _forwarded(provider))
    # The client `AzureOpenAI` takes the older way to a resource whose entry has the newer one.
    if found := _AZURE.fullmatch(target):
        for provider in providers:
            if provider["wire"] == "openai" and _normal(provider["base_url"]) == f"{found[1]}/v1":
                return Route(
                    f"openai/v1/{found[3]}", provider["base_url"], _forwarded(provider), unquote(found[2] or "")
                )
    return None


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

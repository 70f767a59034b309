"""The addresses of the model proxy, for clients and child processes that `instrument` does not reach."""

from typing import Literal

from .._engine.scope import Abandoned, running_scope
from .._engine.traffic import Traffic
from .._support.redaction import hide_in_logs
from . import routes

_ROOTS = {"openai": "/openai/v1", "openai-responses": "/openai/v1", "anthropic": "/anthropic", "gemini": "/gemini"}
_PLACEHOLDER = "crane-adds-the-key"


def model_url(wire: Literal["openai", "openai-responses", "anthropic", "gemini"]) -> str:
    """The base URL at which Crane records model calls, for a client that `instrument` does not reach.

    It belongs to the calling workflow or step, and ends with this attempt, so ask for it wherever you make the
    client. It contains a token: do not log it or return it. Raises `RuntimeError` outside of a workflow.
    """
    if wire not in _ROOTS:
        raise ValueError(f'unknown wire "{wire}"; use "openai", "anthropic" or "gemini"')
    address = _address("crane.model_url()")
    attempt = running_scope("crane.model_url()").attempt
    # The SDK may not see these answers, and so cannot know which ids a framework has invented.
    if wire == "gemini" and attempt.traffic and not attempt.record.follows_first_rules:
        attempt.traffic.lacks_ids = True
    return address + _ROOTS[wire]


def model_env() -> dict[str, str]:
    """The variables that lead the model clients of a child process to `model_url`, with placeholders for the keys."""
    address = _address("crane.model_env()")
    return {
        "OPENAI_BASE_URL": address + _ROOTS["openai"],
        "OPENAI_API_BASE": address + _ROOTS["openai"],
        "OPENAI_API_KEY": _PLACEHOLDER,
        "ANTHROPIC_BASE_URL": address + _ROOTS["anthropic"],
        "ANTHROPIC_API_KEY": _PLACEHOLDER,
        "GOOGLE_GEMINI_BASE_URL": address + _ROOTS["gemini"],
        "GEMINI_API_KEY": _PLACEHOLDER,
    }


def _address(caller: str) -> str:
    scope = running_scope(caller)
    attempt = scope.attempt
    hide_in_logs()
    with attempt.host.lock:
        if attempt.is_over:
            raise Abandoned
        was_open = attempt.traffic is not None
        traffic = Traffic.of(attempt)
        traffic.is_exposed = True
        durable = traffic.durable(attempt, is_blocking=True)
    # A request with a new key waits at the node for the entry that has the key, and all that comes before it.
    if durable and was_open:
        durable.result()
    server = attempt.host.nodes.current.url
    routes.given_out.add(server)
    return f"{server}/api/v1{traffic.address(scope)}"

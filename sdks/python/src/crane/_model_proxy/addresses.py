"""Makes the agents of other frameworks durable: their requests to models go through the node's model proxy.

    imports     patches a library when it is imported, or at once if it has been
    clients     the hooks in HTTP clients, with `aiohttp_client`; `routes` and `providers` tell what is for a model
    escapes     warns of requests that nothing records
    relay       carries one request to the node and its answer back, across failures of the node
    mcp         each `call_tool` of the MCP client as a step
    memories    warns of LangGraph's stores that a replay finds in another state
    caches      keeps DSPy's cache from answering in place of the record
    traces      keeps replays out of a framework's traces

`_workflows.traffic` has the state that the requests of one attempt share.
"""

import functools
from typing import Literal

from .._engine import pool_jobs
from .._engine.scope import Abandoned, running_scope
from .._engine.traffic import Traffic
from .._integrations import aiohttp, dspy, langgraph, mcp, openai_agents
from .._patches import imports
from .._support.redaction import hide_in_logs
from . import routes, routing, unrecorded_io

_ROOTS = {"openai": "/openai/v1", "openai-responses": "/openai/v1", "anthropic": "/anthropic", "gemini": "/gemini"}
_PLACEHOLDER = "crane-adds-the-key"


@functools.cache
def instrument() -> None:
    """Records the model calls and the MCP calls that any library makes inside a workflow.

    Requests that httpx, httpx2, aiohttp, requests or DSPy would send to a configured provider go to Crane, which pays
    them from the run's budget and answers them from the record in a replay. The jobs that a workflow gives to a
    `ThreadPoolExecutor` stay inside it. Outside of workflows nothing changes. Call it once, before or after those
    libraries are imported.
    """
    watch()
    routing.start_routing()
    pool_jobs.carry()
    imports.when_imported(
        {
            "mcp.client.session": mcp.patch,
            "agents.tracing.provider": openai_agents.patch_agents,
            "dspy.clients.cache": dspy.patch_dspy,
        }
    )


@functools.cache
def watch() -> None:
    """Sets the hooks in HTTP clients, which until `instrument` only warn of requests outside of steps."""
    unrecorded_io.watch_python()
    imports.when_imported(
        {
            "httpx": routing.patch_httpx,
            "httpx2": routing.patch_httpx,
            "aiohttp": aiohttp.patch,
            "langgraph.store.memory": langgraph.patch_store,
            "langgraph.checkpoint.memory": langgraph.patch_saver,
            "langgraph.pregel": langgraph.patch_graph,
            "requests": routing.patch_requests,
            "dspy._vendor.lm15.transports._sync": routing.patch_dspy,
            "dspy._vendor.lm15.transports._async": routing.patch_dspy,
        }
    )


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

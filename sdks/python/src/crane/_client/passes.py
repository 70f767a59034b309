"""Chat passes, for clients and for workflows."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

import crane

from .._engine.options import form_of
from .._http.transport import Transport
from .._model_proxy.unrecorded_io import outside_of_steps
from .._serialization.values import Duration, duration, encode, present
from . import starter

Names = Iterable[str | Callable[..., Any]]
"""Steps, tools and workflows, or their names."""


def names(given: Any, what: str) -> list[str] | None:
    """The names by which the node knows these calls. `what` says which option has them."""
    if given is None:
        return None
    found: list[str] = []
    for one in [given] if isinstance(given, str) or not hasattr(given, "__iter__") else given:
        form = form_of(one)
        if not form and not isinstance(one, str):
            raise TypeError(f"invalid entry {one!r} in {what}; use a step, a tool or a workflow of Crane, or its name")
        found.append((form.name or form.target) if form else one)
    return found


def request(
    workflow: str,
    input: object,
    labels: Mapping[str, str] | None,
    ttl: Duration | None,
    steps: Names | None,
    tools: Names | None,
    confirm: Names | None,
    regenerate: bool,
) -> bytes:
    """The body of `POST /passes`."""
    if outside_of_steps():
        raise RuntimeError(
            "a workflow's own code cannot make a chat pass, since each replay would get another one; make it in a step"
        )
    members = present(
        workflow=workflow,
        input=input,
        labels=starter.with_tenant(labels),
        ttl=None if ttl is None else duration(ttl),
        steps=names(steps, "steps of a chat pass"),
        tools=names(tools, "tools of a chat pass"),
        confirm=names(confirm, "confirm of a chat pass"),
        regenerate=regenerate,
    )
    return encode(members)


async def send(transport: Transport, body: bytes) -> "crane.ChatPass":
    """Has the node make a pass. It stores nothing, so the request can always be repeated."""
    data, _ = await transport.request("POST", "/passes", body, repeat="always")
    return crane.ChatPass.model_validate_json(data)

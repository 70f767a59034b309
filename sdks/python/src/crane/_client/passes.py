"""Chat passes, for clients and for workflows."""

from collections.abc import Mapping

import crane

from .._engine.options import Names, names
from .._http.transport import Transport
from .._model_proxy.unrecorded_io import outside_of_steps
from .._serialization.values import Duration, duration, encode, present
from . import starter


def request(
    workflow: str,
    input: object,
    labels: Mapping[str, str] | None,
    on_behalf_of: str | None,
    ttl: Duration | None,
    steps: Names | None,
    tools: Names | None,
    confirm: Names | None,
    regenerate: bool,
    unstreamed: bool,
    sources: bool,
    reasoning: bool,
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
        on_behalf_of=on_behalf_of,
        ttl=None if ttl is None else duration(ttl),
        steps=names(steps, "steps of a chat pass"),
        tools=names(tools, "tools of a chat pass"),
        confirm=names(confirm, "confirm of a chat pass"),
        regenerate=regenerate,
        # These are sent only if they are set, since an older node refuses them.
        unstreamed=unstreamed or None,
        sources=sources or None,
        reasoning=reasoning or None,
    )
    return encode(members)


async def send(transport: Transport, body: bytes) -> "crane.ChatPass":
    """Has the node make a pass. It stores nothing, so the request can always be repeated."""
    data, _ = await transport.request("POST", "/passes", body, repeat="always")
    return crane.ChatPass.model_validate_json(data)

"""Tells Crane's answers from those of whatever stands in front of it. To a worker, the others are an outage."""

import re
from contextlib import suppress
from typing import Any, cast

from pydantic_core import from_json

from .._errors import ApiError, Error, Unreachable, is_retryable
from .._support.redaction import printable
from .endpoint import Endpoint
from .response import Response

# No usual proxy refuses a smaller request for its size.
_LARGE_BYTES = 8 * 1024
# A task has any input that is not far larger than this.
_FETCHED_BYTES = 64 * 1024
_MEMBERS = {
    "heartbeat_ms": re.compile(r"POST /work|PUT /work/.+/output"),
    "entries": re.compile(r"POST /work/calls"),
    "kept": re.compile(r"POST /work/.+/late"),
    "run": re.compile(r"POST /work/.+/validated"),
    "name": re.compile(r"(GET|PUT) /tools/[^/]+"),
    "providers": re.compile(r"GET /proxy"),
    "$file": re.compile(r"POST /files"),
    "run_id": re.compile(r"POST /runs(/.+/signals(/.+)?)?|(GET|DELETE) /runs/[^/]+"),
}
"""A member that all releases have in their answer to these requests."""
_LISTS = re.compile(r"GET /(caps|runs|schedules|subscriptions|tenants|waits|workers)")


def is_foreign(error: Error) -> bool:
    """Whether something else than Crane has turned the request away."""
    return isinstance(error, ApiError) and error.error_type == "http_error" and error.status < 500


def is_too_large(status: int, sent_bytes: int) -> bool:
    """Whether a status is about the size of the request, so that no repeat can pass."""
    return status in (413, 414, 431) and sent_bytes > _LARGE_BYTES


def is_outage(error: Error, sent_bytes: int = 0) -> bool:
    """Whether a worker that has served repeats the request."""
    if isinstance(error, ApiError) and is_too_large(error.status, sent_bytes):
        return False
    return is_retryable(error) or is_foreign(error)


def recognized(
    node: Endpoint, method: str, path: str, response: Response, body: bytes, needs_header: bool = True
) -> Any:
    """Returns the JSON of a successful response. Raises `Unreachable` unless it has the form of Crane's.

    A task `needs_header` where the form tells nothing. A client may be behind a gateway that removes headers.
    """
    route = f"{method} {path.partition('?')[0]}"
    member = next((name for name, routes in _MEMBERS.items() if routes.fullmatch(route)), None)
    if route == "POST /runs" and "plan=only" in path:
        member = "steps"
    is_input = route.startswith("GET /work/")
    if response.status == 204 and not member and method != "GET":
        return None
    with suppress(ValueError):
        value = from_json(body)
        if member:
            fits = type(value) is dict and member in value
        elif path.startswith("/work/"):
            fits = is_input and len(body) > _FETCHED_BYTES
        elif _LISTS.fullmatch(route):
            fits = type(value) is list
        else:
            # The result of a run has no form of its own. Each response of a node has this header.
            fits = "x-content-type-options" in response.headers or not needs_header
        if fits:
            return cast(Any, value)
    raise unrecognized(node, response)


def unrecognized(node: Endpoint, response: Response) -> Unreachable:
    """The error for a success that is not Crane's."""
    kind = f"Content-Encoding {response.encoding}" if response.encoding else response.headers.get("content-type")
    problem = f"the response with status {response.status} is not Crane's" + (f" ({printable(kind)})" if kind else "")
    return Unreachable(node.route, ValueError(problem))

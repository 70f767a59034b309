"""What a transaction's function does with other runs and threads. It is sent at once, and a later try repeats none.

Each request gets a key from its content and its number among equal ones in its try. Most routes take that key. For
the others, the run records the response under it.
"""

from collections.abc import Awaitable, Callable
from typing import Any

from pydantic_core import from_json

from .._engine.identity import canonical, digest
from .._engine.tries import current_try
from .._errors import ApiError
from .._http.endpoint import path
from .._http.transfers import by_content
from .._http.transport import Transport

_ADVICE = (
    "which takes effect at once, even if the transaction is rolled back; move that call out of the transaction, "
    "into the workflow"
)


class TryKey(str):
    """The key of a request in a transaction. Whatever already has it comes from an equal request of an earlier try."""

    former: str | None = None
    """The key that an earlier release may have given the same request."""


def key_for(action: str, content: object, given: str | None = None) -> str | None:
    """The user's key, or in a transaction that of the request. There it also warns that the function does `action`."""
    if not (own := current_try.get()):
        return given
    own.warn("request_in_transaction", action, _ADVICE)
    name = None if given else digest(own.reference, action.encode(), by_content(canonical(content)))
    return TryKey(own.numbered(name)) if name else given


def start_key(input: str, options: object, given: str | None) -> str | None:
    """Like `key_for`, for `start` and `run` of a workflow. `input` is the digest of its name and arguments."""
    key, own = key_for("starts a run", [input, options], given), current_try.get()
    if isinstance(key, TryKey) and own and own.scope and own.scope.number > 1:
        # Earlier releases gave it the key of a start in any step, which a worker may have sent before its upgrade.
        key.former = own.numbered(digest(own.scope.key, b"run", input.encode()))
    return key


async def cancel(transport: Transport, run_id: str) -> bytes:
    """Cancels a run and returns it. In a transaction, it may be cancelled already, since an earlier try does that."""
    is_in_transaction = key_for("cancels a run", run_id) is not None
    try:
        return (await transport.request("DELETE", path("runs", run_id)))[0]
    except ApiError as error:
        if is_in_transaction and error.status == 409:
            run, _ = await transport.request("GET", path("runs", run_id))
            if from_json(run)["status"] == "cancelled":
                return run
        raise


async def without_key(action: str, content: object, send: Callable[[], Awaitable[Any]]) -> Any:
    """Sends a request whose route takes no key, unless the run has recorded its response in an earlier try."""
    key, own = key_for(action, content), current_try.get()
    if not (own and own.scope):
        return await send()
    attempt, id = own.scope.attempt, f":sent.{key}"
    if id in attempt.record.values:
        return attempt.record.values[id]
    response = await send()
    with attempt.host.lock:
        attempt.remember(attempt.root, id, response)
        # The function may block the loop from here to its end.
        attempt.push()
        attempt.host.sender.hurry()
    return response

"""What a workflow's own code does with other runs, as calls. Inside a step, these stay plain requests."""

from collections.abc import Awaitable, Callable
from typing import Any, Literal, get_args

from .._values import encode
from . import calls, threads
from .identity import canonical, digest
from .options import Form
from .returns import Returns
from .scope import Call, Scope, current

Verb = Literal["start", "signal", "cancel", "get", "result"]

# The request has its own repeats, and the caller may count on its error.
_FORMS = {
    verb: Form("step", f"{verb}_run", {"retry": 1, "pure": verb in ("get", "result") or None})
    for verb in get_args(Verb)
}
_ANY = Returns("a request about a run", None)


def recording() -> Scope | None:
    """The scope of the calling code, if its requests about runs are recorded."""
    scope = current.get()
    if scope is None or scope.call or scope.attempt.record.is_on_old_ground or threads.has_outlived(scope):
        return None
    return scope


def block(scope: Scope, verb: Verb, input: dict[str, Any], request: Callable[[], Any], returns: Returns = _ANY) -> Any:
    """Makes a blocking request once for the run."""
    return calls.block(_call(scope, verb, input, request, returns))


async def wait(
    scope: Scope, verb: Verb, input: dict[str, Any], request: Callable[[], Awaitable[Any]], returns: Returns = _ANY
) -> Any:
    """Like `block`, for a request that is awaited."""
    call = _call(scope, verb, input, request, returns)
    call.is_async = True
    return await calls.wait(call)


def _call(scope: Scope, verb: Verb, input: dict[str, Any], request: Callable[[], Any], returns: Returns) -> Call:
    form = _FORMS[verb]
    members = form.members(b"input", encode(input), {})
    call = Call(scope, form, digest(scope.id, b"run/" + form.stem, canonical(input)), members, returns)
    call.body = request
    return call

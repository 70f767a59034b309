"""What tests have put in the place of steps and tools. A stub outlasts a new execution of its module."""

import inspect
from collections.abc import Callable
from typing import Any, NamedTuple, Protocol


class Target(Protocol):
    """A step or a tool."""

    name: str
    function: Callable[..., Any]
    is_async: bool


class Stub(NamedTuple):
    key: object
    applies: Callable[[], bool]
    """Whether the calling code belongs to a run of its server."""
    function: Callable[..., Any]


stubs: list[Stub] = []
"""Those of the open servers, the oldest first."""


def key_of(target: Target) -> object:
    """The same for each execution of its module, and for its copies with options."""
    origin = (getattr(target.function, name, None) for name in ("__module__", "__qualname__"))
    return (type(target), target.name, *origin)


def stubbed(target: Target) -> Callable[..., Any]:
    """Its function, which gives way to the latest stub that applies."""
    if not stubs:
        return target.function
    key = key_of(target)
    if not (own := [stub for stub in reversed(stubs) if stub.key == key]):
        return target.function

    def call(*args: Any, **kwargs: Any) -> Any:
        return next((stub.function for stub in own if stub.applies()), target.function)(*args, **kwargs)

    async def call_async(*args: Any, **kwargs: Any) -> Any:
        result = call(*args, **kwargs)
        return await result if inspect.isawaitable(result) else result

    return call_async if target.is_async else call

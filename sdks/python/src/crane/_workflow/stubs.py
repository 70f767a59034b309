"""What tests have put in the place of steps and tools. A stub outlasts a new execution of its module."""

import inspect
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple, Protocol


class Target(Protocol):
    """A step, a tool or a look-up."""

    name: str
    function: Callable[..., Any]
    is_async: bool


class Stub(NamedTuple):
    key: object
    applies: Callable[[], bool]
    """Whether the calling code belongs to a run of its server."""
    function: Callable[..., Any] | None
    """`None` leaves the function in its place, and loses the answer of one call."""


stubs: list[Stub] = []
"""The stubs of the open servers, the oldest first."""


def key_of(target: Target) -> object:
    """A key that identifies the target in each execution of its module, and in its copies with options."""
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
        applying = [stub for stub in own if stub.applies()]
        function = next((stub.function for stub in applying if stub.function), target.function)
        if any(remove(stub) for stub in applying if not stub.function):
            return _lose_answer(lambda: function(*args, **kwargs))
        return function(*args, **kwargs)

    async def call_async(*args: Any, **kwargs: Any) -> Any:
        result = call(*args, **kwargs)
        return await result if inspect.isawaitable(result) else result

    return call_async if target.is_async else call


def call_stubbed(target: Target, /, *args: Any, **kwargs: Any) -> Any:
    """Looks for stubs only now, since a test may add one while a call waits for a person."""
    return stubbed(target)(*args, **kwargs)


def remove(stub: Stub) -> bool:
    """Returns whether the stub was still there."""
    try:
        stubs.remove(stub)
    except ValueError:
        return False
    return True


def _lose_answer(call: Callable[[], object]) -> Any:
    lost = ConnectionResetError("the test has lost the answer")

    async def finish(result: Any) -> None:
        with suppress(Exception):
            _ = [item async for item in result] if inspect.isasyncgen(result) else await result
        raise lost

    with suppress(Exception):
        if inspect.isawaitable(result := call()) or inspect.isasyncgen(result):
            return finish(result)
        if inspect.isgenerator(result):
            list(result)
    raise lost

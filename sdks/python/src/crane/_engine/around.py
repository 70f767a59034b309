"""What a worker does around each step and tool: it enters the user's `around_step`, and cleans up after Django."""

import inspect
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, nullcontext
from typing import Any, Protocol, TypeVar, cast

from .._errors import Permanent
from .._support.callables import signature

T = TypeVar("T")

_Manager = AbstractContextManager[object] | AbstractAsyncContextManager[object]
Around = Callable[[], _Manager] | _Manager

_ADVICE = "use a function without arguments that returns a context manager, such as one with @contextmanager"


class Resources(Protocol):
    """What a web framework keeps for each thread until a request ends, such as Django's database connections."""

    def is_loaded(self) -> bool:
        """Whether the program uses the framework."""
        ...

    def request(self) -> AbstractContextManager[None]:
        """Releases what a block without `async` has acquired."""
        ...

    def async_request(self) -> AbstractContextManager[None]:
        """Releases what an async block has acquired."""
        ...

    def rest(self) -> None:
        """Releases what this thread does not need while it waits."""


resources: Resources = cast(Any, None)
"""Set by `_patches.install` when the SDK is imported."""


class _Raised:
    """Keeps a body's exception. If the manager around it suppresses that, the step still has no result."""

    error: BaseException

    def __enter__(self) -> None:
        pass

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        if error is not None:
            self.error = error


def check(around: Any) -> None:
    """Raises `TypeError` unless it can be entered for each step."""
    if around is None:
        return
    if _is_manager(around):
        # The result of a function with @contextmanager, which can be entered once.
        is_valid = not hasattr(around, "gen")
    else:
        kinds = (inspect.isgeneratorfunction, inspect.isasyncgenfunction, inspect.iscoroutinefunction)
        is_valid = callable(around) and not any(is_kind(around) for is_kind in kinds) and _needs_nothing(around)
    if not is_valid:
        raise TypeError(f"invalid around_step {around!r}; {_ADVICE}")


def call(around: Around | None, body: Callable[[], T]) -> T:
    """Runs a body without `async`."""
    if around is None and not resources.is_loaded():
        return body()
    with resources.request():
        manager, raised = _manager(around), _Raised()
        if not hasattr(manager, "__enter__"):
            raise Permanent("around_step is async, so it cannot wrap a function without `async`; use @contextmanager")
        with manager, raised:
            return body()
        raise raised.error


def call_async(around: Around | None, body: Callable[[], Awaitable[T]]) -> Awaitable[T]:
    """Runs an async body."""
    return body() if around is None and not resources.is_loaded() else _awaited(around, body)


async def _awaited(around: Around | None, body: Callable[[], Awaitable[T]]) -> T:
    with resources.async_request():
        manager, raised = _manager(around), _Raised()
        if hasattr(manager, "__aenter__"):
            async with manager:
                with raised:
                    return await body()
        else:
            with manager, raised:
                return await body()
        raise raised.error


def _manager(around: Any) -> Any:
    made = nullcontext() if around is None else around if _is_manager(around) else around()
    if not _is_manager(made):
        raise Permanent(f"around_step has returned {made!r}; {_ADVICE}")
    return made


def _is_manager(value: object) -> bool:
    return isinstance(value, AbstractContextManager | AbstractAsyncContextManager)


def _needs_nothing(function: Callable[..., object]) -> bool:
    try:
        signature(function).bind()
    except TypeError:
        return False
    except ValueError:
        # A built-in function may have no signature.
        pass
    return True

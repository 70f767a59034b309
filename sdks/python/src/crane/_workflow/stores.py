"""`crane.recorded`: the methods of a framework's session or memory as steps, so that a replay sees it as it was."""

import functools
import inspect
from collections.abc import Collection
from typing import Any, TypeVar

from .._engine.scope import current
from .._serialization.frameworks import SESSION_METHODS
from .step import step

T = TypeVar("T")

_MARK = "__crane_recorded_method__"


def recorded(store: T, *, reads: Collection[str] = (), writes: Collection[str] = ()) -> T:
    """Makes these methods of the object steps, and returns the object. Outside of workflows, they work as before.

    `reads` only look, and `writes` change the store. A session of OpenAI Agents needs neither list.
    """
    kind = type(store).__name__
    if not reads and not writes:
        reads, writes = SESSION_METHODS
        if not all(hasattr(store, name) for name in (*reads, *writes)):
            raise TypeError(
                f"name the methods of the {kind} to record: crane.recorded(store, reads=[...], writes=[...])"
            )
    if isinstance(reads, str) or isinstance(writes, str):
        raise TypeError(f'invalid methods of the {kind}; pass lists of names, such as reads=["get"]')
    if missing := [name for name in (*reads, *writes) if not callable(getattr(store, name, None))]:
        raise TypeError(f'the {kind} has no method "{missing[0]}" to record; check the lists `reads` and `writes`')
    # Such a session ends with the attempt, so a replay has to fill it again.
    if current.get() and getattr(store, "db_path", None) == ":memory:":
        return store
    plain = {name: method for name in (*reads, *writes) if not hasattr(method := getattr(store, name), _MARK)}
    steps = {name: _as_step(store, name, method, is_pure=name not in writes) for name, method in plain.items()}
    if hasattr(store, "__dict__"):
        vars(store).update(steps)
    elif steps:
        # An object with slots takes new methods only from a class of its own.
        members = {"__slots__": (), "__module__": type(store).__module__}
        try:
            store.__class__ = type(
                kind, (type(store),), members | {name: staticmethod(one) for name, one in steps.items()}
            )  # pyright: ignore
        except TypeError:
            raise TypeError(f"the methods of a {kind} cannot be replaced; call them in a step") from None
    return store


def _as_step(store: object, name: str, method: Any, is_pure: bool) -> Any:
    """The step has no return type, so whatever the method returns comes back as it was."""

    def call(session: str | None, /, *args: Any, **kwargs: Any) -> Any:
        return method(*args, **kwargs)

    async def call_async(session: str | None, /, *args: Any, **kwargs: Any) -> Any:
        return await method(*args, **kwargs)

    is_async = inspect.iscoroutinefunction(method)
    body: Any = call_async if is_async else call
    body.__module__, body.__qualname__ = type(store).__module__, f"{type(store).__qualname__}.{name}"
    # Equal calls on two sessions are different calls.
    session = getattr(store, "session_id", None)
    made = step(body, name=f"store_{name}", pure=is_pure, retry=1)
    made = functools.partial(made, session if isinstance(session, str) else None)

    def chosen() -> Any:
        """A method that another one calls is part of that one's step."""
        scope = current.get()
        is_inner = scope and scope.call and scope.call.form.target.startswith("store_")
        return method if scope is None or is_inner or scope.attempt.record.follows_first_rules else made

    def outer(*args: Any, **kwargs: Any) -> Any:
        return chosen()(*args, **kwargs)

    async def outer_async(*args: Any, **kwargs: Any) -> Any:
        return await chosen()(*args, **kwargs)

    replacement = functools.update_wrapper(outer_async if is_async else outer, method, updated=())
    setattr(replacement, _MARK, True)
    return replacement

"""Warns of LangGraph's stores and checkpointers where a replay would not find them as the first attempt did."""

import weakref
from typing import Any

from .._engine.scope import Scope, current
from .._engine.warnings import warn
from .._model_proxy import unrecorded_io
from .._support import frames

_makers: dict[int, tuple["weakref.ref[Any]", str]] = {}
"""By the id of a store or a checkpointer in memory: the attempt and the id of the scope that has made it."""


def note_maker(made: object, /) -> None:
    """Notes which scope makes a store or a checkpointer in memory."""
    if scope := current.get():
        _makers[id(made)] = (weakref.ref(scope.attempt), scope.id)
        weakref.finalize(scope.attempt, _forget, id(made))


def check_put(store: object, put_ops: object, /) -> None:
    """Warns of a write to a store of one attempt, which lacks what the recorded steps have written."""
    if put_ops and (scope := current.get()) and scope.call and _maker(store, scope) not in (None, scope.id):
        message = (
            f"{scope.call.form.what} at {frames.users_place()} wrote to an InMemoryStore that the workflow "
            "created, so that write is lost when the run resumes; "
            "create the store outside of the workflow, and wrap it in crane.recorded"
        )
        warn(scope, "unrecorded_change", message)


def check_checkpointer(graph: Any, /) -> None:
    """Warns of a checkpointer that outlives an attempt, and so shows a replay its own future."""
    saver, scope = graph.checkpointer, unrecorded_io.outside_of_steps()
    if scope and hasattr(saver, "get_tuple") and _maker(saver, scope) is None:
        message = (
            f"the graph at {frames.users_place()} has a {type(saver).__name__} that outlives the workflow, so a "
            "resumed run would load checkpoints that are ahead of it; make a new InMemorySaver inside the workflow"
        )
        warn(scope, "unrecorded_io", message)


def _forget(key: int) -> None:
    if (maker := _makers.get(key)) and maker[0]() is None:
        _makers.pop(key, None)


def _maker(made: object, scope: Scope) -> str | None:
    """The id of the scope that has made an object, if that is of the same attempt."""
    maker = _makers.get(id(made))
    return maker[1] if maker and maker[0]() is scope.attempt else None

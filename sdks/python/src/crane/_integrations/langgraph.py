"""Warns of LangGraph's stores and checkpointers where a replay would not find them as the first attempt did."""

import weakref
from typing import Any

from .._engine.scope import Scope, current
from .._engine.warnings import warn
from .._model_proxy import unrecorded_io
from .._patches.imports import replace
from .._support import frames

_makers: dict[int, tuple["weakref.ref[Any]", str]] = {}
"""By the id of a store or a checkpointer in memory: the attempt and the id of the scope that has made it."""


def patch_store(memory: Any) -> None:
    """Patches `langgraph.store.memory`. A store of one attempt lacks what the recorded steps have written."""

    def put(apply: Any, store: Any, puts: Any) -> Any:
        if puts and (scope := current.get()) and scope.call and _maker(store, scope) not in (None, scope.id):
            message = (
                f"{scope.call.form.what} at {frames.users_place()} writes to an InMemoryStore that the workflow has "
                "made, which a replay makes again without that; make the store outside, with crane.recorded"
            )
            warn(scope, "unrecorded_change", message)
        return apply(store, puts)

    if hasattr(memory.InMemoryStore, "_apply_put_ops"):
        replace(memory.InMemoryStore, "__init__", _make)
        replace(memory.InMemoryStore, "_apply_put_ops", put)


def patch_saver(memory: Any) -> None:
    """Patches `langgraph.checkpoint.memory`."""
    replace(memory.InMemorySaver, "__init__", _make)


def patch_graph(pregel: Any) -> None:
    """Patches `langgraph.pregel`. A checkpointer that outlives an attempt shows a replay its own future."""

    def stream(run: Any, graph: Any, *args: Any, **kwargs: Any) -> Any:
        saver, scope = graph.checkpointer, unrecorded_io.outside_of_steps()
        if scope and hasattr(saver, "get_tuple") and _maker(saver, scope) is None:
            message = (
                f"the graph at {frames.users_place()} has a {type(saver).__name__} that outlives the workflow, so a "
                "replay would continue from its own later checkpoints; make a new InMemorySaver inside the workflow"
            )
            warn(scope, "unrecorded_io", message)
        return run(graph, *args, **kwargs)

    for name in ("stream", "astream"):
        replace(pregel.Pregel, name, stream)


def _make(construct: Any, made: Any, *args: Any, **kwargs: Any) -> None:
    construct(made, *args, **kwargs)
    _makers.pop(id(made), None)
    if scope := current.get():
        _makers[id(made)] = (weakref.ref(scope.attempt), scope.id)
        weakref.finalize(scope.attempt, _forget, id(made))


def _forget(key: int) -> None:
    if (maker := _makers.get(key)) and maker[0]() is None:
        _makers.pop(key, None)


def _maker(made: object, scope: Scope) -> str | None:
    """The id of the scope that has made an object, if that is of the same attempt."""
    maker = _makers.get(id(made))
    return maker[1] if maker and maker[0]() is scope.attempt else None

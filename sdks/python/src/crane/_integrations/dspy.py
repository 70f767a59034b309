"""Keeps DSPy's cache from answering in a replay what the record has, which would leave those answers unused."""

import os
from typing import Any
from weakref import WeakKeyDictionary

from .._engine.scope import current

_names = WeakKeyDictionary[object, str]()
"""A random name for each attempt, since the cache on disk outlives the process."""


def patch_dspy(module: Any) -> None:
    """Each answer that a workflow puts into the cache gets a second entry, with the attempt that has done so."""
    get, put = module.Cache.get, module.Cache.put

    def get_unless_recorded(cache: Any, request: dict[str, Any], *args: Any, **named: Any) -> Any:
        if (mark := _mark(request)) and get(cache, mark[0], *args, **named) not in (None, mark[1]):
            return None
        return get(cache, request, *args, **named)

    def put_with_attempt(cache: Any, request: dict[str, Any], value: Any, *args: Any, **named: Any) -> None:
        if mark := _mark(request):
            put(cache, *mark, *args, **named)
        put(cache, request, value, *args, **named)

    module.Cache.get, module.Cache.put = get_unless_recorded, put_with_attempt


def _mark(request: dict[str, Any]) -> tuple[dict[str, Any], str] | None:
    """The key and the value of that entry; `None` outside of a workflow."""
    if scope := current.get():
        attempt = scope.attempt
        return {**request, "crane_run": attempt.task["run_id"]}, _names.setdefault(attempt, os.urandom(8).hex())
    return None

"""Sees the user's code call the clock, random generators and sqlite3, through `sys.monitoring` of Python 3.12.

Python reports each place of a call once. Unless the user's code reads something there, the place is then switched off
and costs nothing more.
"""

import random
import sys
from collections.abc import Callable
from contextlib import suppress
from datetime import date
from types import BuiltinFunctionType, CodeType, FunctionType, MethodDescriptorType, MethodType
from typing import Any, cast
from uuid import uuid4

from .._engine import reads
from .._engine.reads import CLOCK, QUERY, RANDOM, UUID, Read
from .._engine.tries import current_try
from .._integrations.databases import sqlite_watch
from .._model_proxy.unrecorded_io import outside_of_steps
from .._support import frames

# The other ids are reserved for debuggers, coverage, profilers and optimizers.
_TOOL_IDS = (4, 3)
_ROUTINES = (BuiltinFunctionType, FunctionType, MethodDescriptorType, MethodType, type)
_FUNCTIONS = {
    (module, name): read
    for read, module, names in (
        (CLOCK, "time", "time time_ns"),
        (CLOCK, "django.utils.timezone", "now"),
        (UUID, "uuid", "uuid1 uuid4 uuid6 uuid7"),
        (RANDOM, "secrets", "randbelow token_bytes token_hex token_urlsafe"),
        (RANDOM, "posix", "urandom getrandom"),
        (RANDOM, "nt", "urandom"),
    )
    for name in names.split()
}
_WITHOUT_ARGUMENTS = {
    **{("time", name): CLOCK for name in ("asctime", "ctime", "gmtime", "localtime")},
    **{("django.utils.timezone", name): CLOCK for name in ("localdate", "localtime")},
    ("random", "Random"): RANDOM,
}
_DRAWS = frozenset(random.__all__) - {"seed", "getstate", "setstate"}
_SHARED_GENERATOR: object = getattr(random.seed, "__self__", None)

_monitoring: Any = getattr(sys, "monitoring", None)
_places: set[tuple[int, int]] = set()
"""Where the user's code has read something, by the id of the code and the offset in it."""
_loops: dict[object, int] = {}
"""The loops of the workers, each with the tool id that they share."""


def install(loop: object) -> Callable[[], None] | None:
    """Watches until the last worker has called what this returns. Raises `RuntimeError`."""
    if not _monitoring:
        return None
    free = [id for id in _TOOL_IDS if _monitoring.get_tool(id) is None]
    if (tool := next(iter(_loops.values() or free), None)) is None:
        raise RuntimeError("other tools use its ids 3 and 4")
    if not _loops:
        _monitoring.use_tool_id(tool, "crane")
        _switch(tool, True)
    _loops[loop] = tool

    def remove() -> None:
        del _loops[loop]
        if not _loops:
            _switch(tool, False)
            _monitoring.free_tool_id(tool)

    return remove


def _switch(tool: int, is_on: bool) -> None:
    events = _monitoring.events
    _monitoring.register_callback(tool, events.CALL, _on_call if is_on else None)
    _monitoring.register_callback(tool, events.PY_START, _on_uuid if is_on else None)
    _monitoring.register_callback(tool, events.C_RETURN, None)
    _monitoring.set_events(tool, events.CALL if is_on else 0)
    # A test may have put a mock there.
    if code := getattr(uuid4, "__code__", None):
        _monitoring.set_local_events(tool, code, events.PY_START if is_on else 0)


def _on_call(code: CodeType, offset: int, function: object, first: object) -> object:
    is_known = (id(code), offset) in _places
    if is_known and not (outside_of_steps() or current_try.get()):
        return None
    # An error would be raised in the code that makes the call.
    with suppress(Exception):
        if frames.runs_users_code(frame := frames.caller(1)) and (read := _read_by(function, first, code, offset)):
            _places.add((id(code), offset))
            if scope := outside_of_steps():
                reads.report(scope, read, [*frames.outward(frame)])
            elif read is QUERY and sqlite_watch.before((id(code), offset), getattr(function, "__self__", first)):
                # Only a process that needs this callback pays for it.
                _monitoring.register_callback(next(iter(_loops.values())), _monitoring.events.C_RETURN, _on_return)
            return None
    return None if is_known else _monitoring.DISABLE


def _on_return(code: CodeType, offset: int, function: object, first: object) -> None:
    with suppress(Exception):
        sqlite_watch.after((id(code), offset))


def _read_by(function: Any, first: object, code: CodeType, offset: int) -> Read | None:
    # Looking at any other object could run its code, as with a lazy proxy.
    if type(function) not in _ROUTINES:
        return None
    name: str = function.__name__
    # A method comes either bound, or with its object as the first argument.
    is_method = "." in function.__qualname__
    owner: Any = getattr(function, "__self__", first) if is_method else None
    bases = type(cast(object, owner)).__mro__
    if name in ("now", "utcnow", "today") and type in bases and issubclass(owner, date):
        return CLOCK
    if name in _DRAWS and (owner is _SHARED_GENERATOR or random.SystemRandom in bases):
        return RANDOM
    if name.startswith("execute") and any(base.__module__ == "sqlite3" for base in bases):
        return QUERY
    key = (getattr(function, "__module__", ""), name)
    if key == ("time", "strftime"):
        argument_count = code.co_code[offset + 1]
        return CLOCK if argument_count == 1 else None
    return _FUNCTIONS.get(key) or (_WITHOUT_ARGUMENTS.get(key) if first is _monitoring.MISSING else None)


def _on_uuid(code: CodeType, offset: int) -> None:
    """Pydantic calls a `default_factory` from compiled code. It counts if the user has declared the field."""
    if not (scope := outside_of_steps()):
        return
    with suppress(Exception):
        if frames.module_of(frame := frames.caller(2)) == "pydantic.main":
            model: Any = frame.f_locals.get("cls") or frame.f_locals["self"].__class__
            declaring = [base for base in model.__mro__ if _draws_uuid(base)] or [model]
            if frames.owner_of_class(declaring[-1]) == "user":
                reads.report(scope, UUID, [*frames.outward(frame)])


def _draws_uuid(model: type) -> bool:
    return any(field.default_factory is uuid4 for field in getattr(model, "model_fields", {}).values())

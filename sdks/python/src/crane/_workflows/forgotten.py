"""Finds the coroutine of a call that lacks its `await`, before the next call is made.

A scope keeps each such coroutine until its next call. One that has not started by then is forgotten if nothing else
refers to it, or only a variable of the code that has gone on. Whatever was passed to a task, a list or another function
is left alone.
"""

import functools
import inspect
import sys
from collections.abc import Callable
from types import CodeType, CoroutineType, FrameType, FunctionType, MethodType
from typing import Any

from .scope import Abandoned, Scope, Unstarted

# One reference is that of the note, and one that of the argument of `getrefcount`.
_OWN_REFERENCES = 2
# Before Python 3.13, `f_locals` is a copy.
_VARIABLE_REFERENCES = 1 if sys.version_info >= (3, 13) else 2


def watched(scope: Scope, coroutine: Any, what: str) -> Any:
    """Returns the coroutine of a call, and notes the code outside of the SDK that has asked for it."""
    frame: Any = sys._getframe(2)  # pyright: ignore[reportPrivateUsage]
    while frame.f_back and _is_own(frame):
        frame = frame.f_back
    scope.unstarted.append(Unstarted(coroutine, what, frame, frame.f_lasti))
    return coroutine


def check(scope: Scope, is_end: bool = False) -> None:
    """Fails the workflow and raises `Abandoned` if a call was forgotten before the next one, or before the end."""
    notes, scope.unstarted = scope.unstarted, []
    if len(notes) == 1 and notes[0].coroutine.cr_running:
        return
    # Calls may be made first and then awaited in their order, so those behind the starting one still have time.
    starting = next((place for place, note in enumerate(notes) if note.coroutine.cr_running), len(notes))
    callers = {*_stack(), *(note.frame for note in notes[starting : starting + 1])}
    for place, note in enumerate(notes):
        if _has_begun(note):
            continue
        variables = _variables(note)
        # Another thread may have run it meanwhile.
        if sys.getrefcount(note.coroutine) > _OWN_REFERENCES + variables * _VARIABLE_REFERENCES or _has_begun(note):
            continue
        if not variables or is_end or (place < starting and note.frame in callers):
            _fail(scope, note)
        if note.frame in callers:
            scope.unstarted.append(note)


def _has_begun(note: Unstarted) -> bool:
    return inspect.getcoroutinestate(note.coroutine) != inspect.CORO_CREATED


def _variables(note: Unstarted) -> int:
    """How many variables of its maker have the coroutine. One that a closure shares counts as another reference."""
    shared = (*note.frame.f_code.co_cellvars, *note.frame.f_code.co_freevars)
    return sum(value is note.coroutine and name not in shared for name, value in note.frame.f_locals.items())


def _fail(scope: Scope, note: Unstarted) -> None:
    note.coroutine.close()
    code = note.frame.f_code
    line = next((line for start, end, line in code.co_lines() if start <= note.instruction < end), None)
    error = RuntimeError(
        f"the call of {note.what} at {code.co_filename}:{line} is not awaited; put `await` before it, or use "
        "`ctx.call` in code without `async`. To run it beside other calls, pass it to asyncio.create_task or "
        "asyncio.gather"
    )
    with scope.attempt.host.lock:
        scope.attempt.fail(error)
    raise Abandoned


def _is_own(frame: FrameType) -> bool:
    return frame.f_globals.get("__package__") in (__package__, "crane")


def _stack() -> list[FrameType]:
    frames: list[FrameType] = []
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        frames.append(frame)
    return frames


def as_async(function: Callable[..., "CoroutineType[Any, Any, Any]"]) -> Any:
    """Makes a function that returns a coroutine pass for an `async def`, which runs no code when it is called."""
    # `inspect.markcoroutinefunction` is newer, and its mark would be copied to any wrapper by `functools.wraps`.
    return _flagged(function) if _is_flag_inert() else _Disguised(function, _flagged_code(function.__code__))


def _flagged(function: Callable[..., Any]) -> FunctionType:
    return FunctionType(_flagged_code(function.__code__), function.__globals__, closure=function.__closure__)


@functools.cache
def _flagged_code(code: CodeType) -> CodeType:
    return code.replace(co_flags=code.co_flags | inspect.CO_COROUTINE)


@functools.cache
def _is_flag_inert() -> bool:
    """Since Python 3.11 an instruction makes a coroutine, and the flag only describes the code."""
    made = _flagged(lambda: None)()
    if made is not None:
        made.close()
    return made is None


class _Disguised:
    """A function as `inspect` sees it in Python 3.10, with the code of an `async def` that it never runs."""

    def __init__(self, function: Callable[..., Any], code: CodeType) -> None:
        functools.update_wrapper(self, function)
        self.__code__ = code
        self.__function = function

    @property
    def __class__(self) -> Any:  # pyright: ignore[reportIncompatibleMethodOverride]
        return FunctionType

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return self.__function(*args, **kwargs)

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        return self if instance is None else MethodType(self, instance)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.__function, name)

    def __reduce__(self) -> str:
        """Like a function, it is pickled by its name, and is its own copy."""
        return self.__qualname__

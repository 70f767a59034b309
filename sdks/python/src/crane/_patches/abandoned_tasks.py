"""Keeps Python from reporting as errors what an attempt leaves behind when it ends early, as at a suspension.

That is `Abandoned` wherever nothing catches it, and the tasks that still wait for the attempt when they are collected.
They are not cancelled, since a library may have started one for the whole process. Other errors are reported as ever.
"""

import asyncio
import functools
import gc
import inspect
import sys
import threading
from typing import Any

from .._engine.scope import Abandoned, current
from .._protocol.verdicts import members

_ATTEMPT = "_crane_attempt"


class _Collection:
    """A run of the garbage collector. It closes coroutines in a foreign context, where their `finally` may fail.

    A coroutine does not know its task and may be closed before it, so such errors wait for the end of the run.
    """

    def __init__(self) -> None:
        self.has_remnant = False
        self._thread: int | None = None
        self._errors: list[Any] = []
        self._report = sys.unraisablehook
        sys.unraisablehook = self._on_unraisable
        gc.callbacks.append(self._on_phase)

    def _on_unraisable(self, error: Any) -> None:
        if self._thread == threading.get_ident() and _is_from_closing(error):
            self._errors.append(error)
        else:
            self._report(error)

    def _on_phase(self, phase: str, _: object) -> None:
        self._thread = threading.get_ident() if phase == "start" else None
        errors, self._errors = self._errors, []
        for error in () if self.has_remnant else errors:
            self._report(error)
        self.has_remnant = False


def install(loop: asyncio.AbstractEventLoop) -> None:
    """Sees the reports of this loop, of all loops of asyncio itself, and of threads."""
    _patch(asyncio.BaseEventLoop)
    if not isinstance(loop, asyncio.BaseEventLoop):
        _patch(type(loop))


def _is_abandonment(error: BaseException | None) -> bool:
    """Also if a framework has wrapped it. An error that only happens during the unwinding is not one."""
    chain: list[BaseException] = []
    while error is not None and error not in chain:
        if isinstance(error, Abandoned) or (bool(inside := members(error)) and all(map(_is_abandonment, inside))):
            return True
        chain.append(error)
        error = error.__cause__
    return False


def _is_from_closing(error: Any) -> bool:
    """Since Python 3.14, only the message names the coroutine."""
    return inspect.iscoroutine(error.object) or "generator <coroutine" in (error.err_msg or "")


@functools.cache
def _hook_process() -> _Collection:
    report = threading.excepthook

    def on_thread_error(args: threading.ExceptHookArgs) -> None:
        if not _is_abandonment(args.exc_value):
            report(args)

    threading.excepthook = on_thread_error
    return _Collection()


@functools.cache
def _patch(cls: Any) -> None:
    create, report, collection = cls.create_task, cls.call_exception_handler, _hook_process()

    @functools.wraps(create)
    def create_task(loop: Any, coroutine: Any, **options: Any) -> Any:
        task = create(loop, coroutine, **options)
        if scope := current.get():
            setattr(task, _ATTEMPT, scope.attempt)
        return task

    @functools.wraps(report)
    def call_exception_handler(loop: Any, context: dict[str, Any]) -> None:
        attempt = getattr(context.get("task"), _ATTEMPT, None)
        if attempt and attempt.is_over and "exception" not in context:
            collection.has_remnant = True
        elif not _is_abandonment(context.get("exception")):
            report(loop, context)

    cls.create_task, cls.call_exception_handler = create_task, call_exception_handler

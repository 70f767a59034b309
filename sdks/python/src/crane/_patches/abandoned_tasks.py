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

from .._engine.attempt import Attempt
from .._engine.scope import Abandoned
from .._protocol.verdicts import members

_ATTEMPT = "_crane_attempt"


class _Collection:
    """A run of the garbage collector. It closes coroutines in a foreign context, where their `finally` may fail.

    A coroutine does not know its task and may be closed before it, so such errors wait for the end of the run.
    """

    def __init__(self) -> None:
        self.has_abandoned_task = False
        self.thread: int | None = None
        self._errors: list[Any] = []
        self._report = sys.unraisablehook
        sys.unraisablehook = self._on_unraisable
        gc.callbacks.append(self._on_phase)

    def _on_unraisable(self, error: Any) -> None:
        if self.thread and self.thread == threading.get_ident() and _is_from_closing(error):
            self._errors.append(error)
        else:
            self._report(error)

    def _on_phase(self, phase: str, _: object) -> None:
        # At the very end, gevent's `get_ident` may raise.
        self.thread = threading.get_ident() if phase == "start" and not sys.is_finalizing() else None
        errors, self._errors = self._errors, []
        for error in () if self.has_abandoned_task else errors:
            self._report(error)
        self.has_abandoned_task = False


class _Handler:
    """The exception handler of a loop, in front of the one that it had."""

    def __init__(self, earlier: Any) -> None:
        self._earlier = earlier

    def __call__(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        attempt = getattr(context.get("task"), _ATTEMPT, None)
        if attempt and attempt.is_over and "exception" not in context:
            _hook_process().has_abandoned_task = True
        elif not _is_abandonment(context.get("exception")):
            self._earlier(loop, context) if self._earlier else loop.default_exception_handler(context)


def install(loop: asyncio.AbstractEventLoop) -> None:
    """Sees the reports of a loop and of all threads. That lasts, since tasks may be collected after their worker."""
    if type(handler := loop.get_exception_handler()) is not _Handler:
        _hook_process()
        loop.set_exception_handler(_Handler(handler))


def adopt(loop: asyncio.AbstractEventLoop, task: object, attempt: Attempt) -> None:
    """Notes the attempt of a task. Its loop may be one that the workflow runs itself, or have got another handler."""
    setattr(task, _ATTEMPT, attempt)
    install(loop)


def is_collecting() -> bool:
    """Whether the garbage collector has called the running code."""
    return _hook_process().thread == threading.get_ident()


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

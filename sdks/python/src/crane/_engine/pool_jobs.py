"""Threads that a workflow starts. After `instrument`, the jobs that it gives to a `ThreadPoolExecutor` stay inside it.

Such a job was outside of the workflow in earlier releases, so what cannot be recorded there still runs as plain code.
"""

import contextvars
import functools
import threading
import weakref
from collections.abc import Callable
from typing import Any

from .._support import frames
from . import callers, tries
from .options import Form
from .scope import Scope, current, hosts, running_loop
from .warnings import warn

carried = contextvars.ContextVar[tuple[Scope, bool] | None]("crane_carried", default=None)
"""In a job: the scope that has submitted it, and whether that may block the worker's loop until the job has ended."""

OUTLIVED = "the code that submitted the job ended first; wait for the job's result before you return"

_starters: "weakref.WeakKeyDictionary[threading.Thread, weakref.ref[Any]]" = weakref.WeakKeyDictionary()


def submit(original: Any, pool: object, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """The hook in `ThreadPoolExecutor`, which has the jobs of a workflow run in its scope."""
    scope = current.get()
    if scope is None or scope.attempt.record.follows_first_rules:
        return original(pool, fn, *args, **kwargs)
    is_awaited = frames.caller(2).f_code.co_name == "run_in_executor"
    blocks_loop = scope.holds_loop or (running_loop() is scope.attempt.host.loop and not is_awaited)
    job = functools.partial(callers.run_job, callers.packages(), functools.partial(fn, *args, **kwargs))
    return original(pool, _run, scope, blocks_loop, job)


def _run(scope: Scope, blocks_loop: bool, job: Callable[[], Any]) -> Any:
    # The pool's initializer may have set variables of this thread, so it keeps its context.
    tokens = current.set(scope), carried.set((scope, blocks_loop))
    try:
        return job()
    finally:
        current.reset(tokens[0])
        carried.reset(tokens[1])


def is_job(scope: Scope) -> bool:
    """Whether the calling code is in a scope only because that has submitted it."""
    job = carried.get()
    return job is not None and job[0] is scope


def has_outlived(scope: Scope) -> bool:
    """Whether the calling code is a job whose scope has come to its end. One that was suspended has not."""
    return scope.outcome is not None and is_job(scope)


def keeps_tool_out(scope: Scope, form: Form) -> bool:
    """Whether a job has to call a tool as a plain function, and if so warns. A tool needs the worker's loop."""
    if has_outlived(scope):
        run_plainly(scope, form.what, OUTLIVED)
    elif carried.get() == (scope, True):
        run_plainly(scope, form.what, "waiting for the job could block async code; use asyncio.to_thread instead")
    else:
        return False
    return True


def outside(function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Calls a function outside of the workflow."""
    token = current.set(None)
    try:
        return function(*args, **kwargs)
    finally:
        current.reset(token)


def run_plainly(scope: Scope, what: str, problem: object) -> None:
    """Warns that a call in a job is made without the record."""
    warn(scope, "misuse", f"{what} ran unrecorded in a thread pool at {frames.users_place()}: {problem}")


def note_starter(thread: threading.Thread, /) -> None:
    """Notes which workflow starts a thread, so that an error of use in that thread finds its run.

    A thread that a transaction's function starts belongs to its try.
    """
    if scope := current.get():
        _starters[thread] = weakref.ref(scope.attempt)
    # The thread of a library's pool goes on to serve other callers.
    if tries.current_try.get() and frames.runs_users_code(frames.caller(2)):
        tries.carry(thread)


def suspect() -> Scope | None:
    """The function that a thread without a scope probably works for: its starter, or the only one in memory."""
    starter = _starters.get(threading.current_thread())
    if starter and (attempt := starter()) and not attempt.is_over:
        return attempt.root
    functions = [one for host in hosts.copy() for one in host.executions.copy().values()]
    is_alone = len(functions) == 1 and threading.current_thread() is not threading.main_thread()
    return functions[0].attempt.root if is_alone else None

"""Recognizes a framework's context: it has no JSON form, and its class is of a package that is calling the step.

A step that gets a task or a thread of its own has no caller on its stack, so its callers are noted when that starts.
"""

import asyncio
import threading
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from .._mutations.snapshots import LEAVES
from .._serialization import frameworks
from .._support import frames
from .identity import has_json
from .scope import running_loop

_jobs: dict[int, frozenset[str]] = {}
"""The callers of the jobs that run, by thread. A `threading.local` from before gevent's patches would be shared."""
_tasks: "weakref.WeakKeyDictionary[Any, frozenset[str]]" = weakref.WeakKeyDictionary()


def is_context(value: object, is_ignored: bool) -> bool:
    """Whether an argument is the context of a framework that the SDK does not know by name."""
    package = str((cls := type(value)).__module__).partition(".")[0]
    if package in ("builtins", frames.PACKAGE) or frames.owner_of_class(cls) != "package":
        return False
    # An array or the row of a table is what the call is about, as in `frame.apply(pay, axis=1)`.
    if hasattr(cls, "__array__"):
        return False
    # A lazy proxy may raise anything, or load its object, when it is looked at.
    with suppress(Exception):
        return package in packages() and not frameworks.is_supplied(value) and (is_ignored or not has_json(value))
    return False


def packages() -> frozenset[str]:
    """The packages whose code has led to the running code."""
    task = asyncio.current_task() if running_loop() else None
    starters = _tasks.get(task, ()) if task else ()
    of_job = _jobs.get(threading.get_ident(), frozenset[str]())
    return of_job.union(starters, map(frames.package_of, frames.outward(frames.caller(1))))


def note_task(task: object, coroutine: Any) -> None:
    """Notes who makes a task of a step's coroutine or of `asyncio.to_thread`, unless all its arguments are scalars."""
    given: Any = coroutine.cr_frame.f_locals if coroutine.cr_frame else {}
    args = given.get("args")
    if (
        "func" in given
        or given.get("kwargs")
        or not (type(args) is tuple and LEAVES.issuperset(map(type, given["args"])))
    ):
        _tasks[task] = packages()


def is_in_job() -> bool:
    """Whether this thread runs a job that a workflow has given to a pool."""
    return bool(_jobs.get(threading.get_ident()))


def run_job(callers: frozenset[str], job: Callable[[], Any]) -> Any:
    """Runs the job of a thread pool that these packages have submitted."""
    _jobs[thread := threading.get_ident()] = callers
    try:
        return job()
    finally:
        del _jobs[thread]

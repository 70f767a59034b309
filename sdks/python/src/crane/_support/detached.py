"""Keeps a caller's context variables out of all that outlives the call or serves other callers too.

Applications keep the user or an open transaction there. Each task, callback and timer of a loop inherits them, and so
does a thread if `sys.flags.thread_inherit_context` is set, as it is in free-threaded Python.
"""

import asyncio
import contextvars
import functools
import threading
from collections.abc import Callable
from typing import ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


def detached(function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Calls a function in a new context, in which no variable has a value."""
    return contextvars.Context().run(function, *args, **kwargs)


async def in_thread(function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Like `asyncio.to_thread`. The function sees the caller's variables, but the pool's thread does not keep them."""
    call = functools.partial(contextvars.copy_context().run, functools.partial(function, *args, **kwargs))
    return await detached(asyncio.get_running_loop().run_in_executor, None, call)


def start_thread(name: str, function: Callable[..., object], *args: object) -> threading.Thread:
    """Calls a function in a detached thread, which keeps no process alive."""
    thread = threading.Thread(target=function, args=args, name=name, daemon=True)
    detached(thread.start)
    return thread


def start_timer(seconds: float, function: Callable[..., object], *args: object) -> threading.Timer:
    """Like `start_thread`, but it calls the function after a pause, unless it is cancelled before."""
    timer = threading.Timer(seconds, function, args)
    timer.daemon = True
    detached(timer.start)
    return timer

"""Lets a worker run where gevent or eventlet has replaced threads by greenlets, and refuses what cannot work there.

The SDK's threads are then greenlets too, so that steps can share sockets and pools with the application. They differ
from threads in three ways:

* asyncio keeps its running loop for each real thread, so every greenlet would seem to run on the worker's loop.
* A loop or a lock that does not yield to the other greenlets stops all of them.
* A fork copies them, so the child would go on with its parent's tasks and connections.
"""

import asyncio
import importlib
import os
import queue
import sys
import threading
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from typing import Any, Generic, TypeVar

T = TypeVar("T")

_REMEDIES = {"gevent": "gevent.monkey.patch_all()", "eventlet": "eventlet.monkey_patch()"}
_STATE = "_crane_asyncio"
# After this exit code, gunicorn does not fork the next worker.
_CANNOT_BOOT = 3

_events: Any = asyncio.events
_tasks: Any = asyncio.tasks
# Until Python 3.13, the current task belongs to the loop.
_HAS_TASK_PER_THREAD = sys.version_info >= (3, 14)

before_patch: list[Callable[[], None]] = []
"""What has to end while threads are still real."""

_traced: set[object] = set()
"""The hubs whose threads have the hook."""
_serving: dict[object, int] = {}
"""For each worker that is served, the id of the thread or greenlet of its loop."""
_inherited: dict[int | None, object] = {}
"""In a forked child, the greenlets of its parent's workers by their ids. Their threads keep those ids from reuse."""
_at_fork: dict[int | None, object] = {}


class PerThread(Generic[T]):
    """A value for each thread or greenlet. All greenlets would share a `threading.local` from before the patches."""

    def __init__(self, make: Callable[[], T]) -> None:
        self._make = make
        self._local = threading.local()

    def get(self) -> T:
        """The caller's value. The patches, which come before any worker, discard all values."""
        if type(self._local) is not threading.local:
            self._local = threading.local()
        local = self._local
        if not hasattr(local, "value"):
            local.value = self._make()
        return local.value


def library() -> str | None:
    """The name of the library that has replaced threads, if one has."""
    return next((name for name in _REMEDIES if _has_patched(name, "thread")), None)


def _has_patched(name: str, module: str) -> bool:
    if name == "gevent":
        ask = getattr(sys.modules.get("gevent.monkey"), "is_module_patched", None)
        module = "threading" if module == "thread" else module
    else:
        ask = getattr(sys.modules.get("eventlet.patcher"), "is_monkey_patched", None)
    return bool(ask and ask(module))


def check(loop: asyncio.AbstractEventLoop) -> None:
    """Raises if a worker on this loop would hang, because the loop or some module does not yield to greenlets."""
    if not (name := library()):
        # gevent's own queue, which its newer releases put there, wakes no other thread.
        if queue.SimpleQueue.__module__.startswith("gevent"):
            raise _partly_patched("gevent", "queue", "threads")
        return
    if missing := [module for module in ("socket", "select") if not _has_patched(name, module)]:
        raise _partly_patched(name, "threads", " and ".join(missing))
    # Some releases of gevent replace the class without listing the module as patched.
    if name == "gevent" and queue.SimpleQueue.__module__ == "_queue":
        raise _partly_patched(name, "threads", "queue")
    if _blocks(loop):
        raise RuntimeError(
            f"cannot serve workflows and tools on an event loop that {name} has not patched; call {_REMEDIES[name]} "
            "at the top of the program, before it runs or serves anything, and do not use uvloop"
        )


def check_subprocess(what: str, *, is_watched: bool) -> None:
    """Raises if the start of a program would hang. If it `is_watched`, a thread reads its output until it ends."""
    if _has_patched("gevent", "subprocess"):
        return
    # gevent's `close` leaves a pipe open until its loop runs, and the original `Popen` waits for the end of that pipe.
    if os.close.__module__.startswith("gevent") or (is_watched and library() == "gevent"):
        raise RuntimeError(
            f"cannot start {what}, since gevent has patched other modules but not subprocess; call "
            f"{_REMEDIES['gevent']} without arguments at the top of the program"
        )


def sleep(seconds: float) -> None:
    """Like `time.sleep`, but lets the other greenlets run even if the patches have left out `time`."""
    if (name := library()) and not _has_patched(name, "time"):
        importlib.import_module(name).sleep(seconds)
    else:
        time.sleep(seconds)


def _blocks(loop: object) -> bool:
    """Whether a loop waits in the system. uvloop has no selector."""
    selector = getattr(loop, "_selector", None)
    return selector is None or type(selector).__name__ in ("EpollSelector", "KqueueSelector")


def _partly_patched(name: str, patched: str, missing: str) -> RuntimeError:
    return RuntimeError(
        f"cannot serve workflows and tools, since {name} has patched {patched} but not {missing}; call "
        f"{_REMEDIES[name]} without arguments at the top of the program"
    )


def new_loop() -> asyncio.AbstractEventLoop:
    """An event loop for a new thread. Among greenlets it is asyncio's own, even if the program prefers uvloop."""
    if name := library():
        _trace(name)
    elif _has_patched("gevent", "select"):
        # gevent's selector works only in the thread that has made it.
        raise _partly_patched("gevent", "select", "threads")
    loop = asyncio.SelectorEventLoop() if name else asyncio.new_event_loop()
    try:
        check(loop)
    except RuntimeError:
        loop.close()
        raise
    return loop


@contextmanager
def serving(loop: asyncio.AbstractEventLoop) -> Generator[None, None, None]:
    """Surrounds the time in which the running loop serves a worker."""
    check(loop)
    if name := library():
        _trace(name)
    _serving[key := object()] = threading.get_ident()
    try:
        yield
    finally:
        _serving.pop(key, None)


def listen_to_gevent(events: Any) -> None:
    """Has `gevent.events` announce its patches."""
    if _refuse_late_patch not in events.subscribers:
        events.subscribers.append(_refuse_late_patch)


def _refuse_late_patch(event: Any) -> None:
    """A worker whose threads are partly real and partly greenlets deadlocks, and could not even report that."""
    is_patch = type(event).__name__ == "GeventWillPatchAllEvent" and event.will_patch_module("thread")
    if not is_patch or library():
        return
    for end in before_patch:
        end()
    if _serving:
        raise RuntimeError(
            "gevent cannot patch a process in which Crane already serves workflows or tools; call "
            f"{_REMEDIES['gevent']} at the top of the program, also if it is a library that calls it"
        )


class ModuleLock:
    """A lock that is made at the import, and still lets greenlets wait if the program patches threads after that."""

    def __init__(self) -> None:
        self._kind: object = threading.Lock
        self._lock = threading.Lock()

    def __enter__(self) -> None:
        if self._kind is not threading.Lock:
            self._kind, self._lock = threading.Lock, threading.Lock()
        self._lock.acquire()

    def __exit__(self, *_: object) -> None:
        self._lock.release()


def _trace(name: str) -> None:
    """Gives each greenlet of this thread a running loop of its own, from now on."""
    hub = importlib.import_module("gevent" if name == "gevent" else "eventlet.hubs").get_hub()
    if hub in _traced:
        return
    _traced.add(hub)
    setattr(getattr(hub, "greenlet", hub), _STATE, None)
    unseen: dict[int, object] = {}
    owner = getattr(loop := _events._get_running_loop(), "_thread_id", None)
    # The application may already run a loop in another greenlet, which must find it again.
    if owner not in (None, threading.get_ident()) and not _blocks(loop):
        unseen[owner] = _take_state()

    def on_switch(event: str, greenlets: tuple[Any, Any]) -> None:
        origin, target = greenlets
        if id(target) in _inherited:
            _refuse_fork(name)
        setattr(origin, _STATE, _take_state())
        # A new greenlet is part of the one that has made it, as those of SQLAlchemy are. A thread's parent is the hub.
        if state := unseen.pop(id(target), None) or getattr(target, _STATE, getattr(target.parent, _STATE, None)):
            _give_state(*state)  # pyright: ignore[reportGeneralTypeIssues, reportUnknownArgumentType]
        if earlier:
            earlier(event, greenlets)

    earlier: Callable[..., object] | None = importlib.import_module("greenlet").settrace(on_switch)


def _take_state() -> tuple[Any, ...] | None:
    """Removes what asyncio keeps for this thread, and returns it."""
    if not (loop := _events._get_running_loop()):
        return None
    task = _tasks._swap_current_task(loop, None) if _HAS_TASK_PER_THREAD else None
    hooks = sys.get_asyncgen_hooks()
    sys.set_asyncgen_hooks(None, None)
    _events._set_running_loop(None)
    return loop, task, hooks


def _give_state(loop: asyncio.AbstractEventLoop, task: object, hooks: Any) -> None:
    _events._set_running_loop(loop)
    sys.set_asyncgen_hooks(*hooks)
    if task:
        _tasks._swap_current_task(loop, task)


def _refuse_fork(name: str) -> None:
    """Ends a child before it continues its parent's worker. An exception would run that worker's clean-up here."""
    message = (
        f"crane: this process was forked while its parent served workflows or tools, and under {name} it would repeat "
        "the parent's steps, so it ends; call crane.running() after the fork, as in gunicorn's hook post_worker_init, "
        'and give multiprocessing the start method "spawn"\n'
    )
    os.write(2, message.encode())
    os._exit(_CANNOT_BOOT)


def _before_fork() -> None:
    _at_fork.clear()
    if _serving and library():
        _at_fork.update(dict.fromkeys(_serving.values()))
        _at_fork.update({one.ident: one for one in threading.enumerate() if one.name.startswith("crane-")})
        _at_fork.pop(threading.get_ident(), None)


def _after_fork() -> None:
    _inherited.update(_at_fork)
    _serving.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_child=_after_fork)

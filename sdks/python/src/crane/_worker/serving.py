"""Serves a worker while `run` waits, unless the program serves it anyway.

After a `run` that blocks, the worker lingers for a moment without taking tasks, so that the next one need not start it.
"""

import asyncio
import atexit
import concurrent.futures
import contextvars
import logging
import os
import sys
import time
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from typing import TYPE_CHECKING, Any

from .._engine.scope import running_loop
from .._support import greenlets
from .._support.detached import detached, start_thread
from .service import Service, service_of

if TYPE_CHECKING:
    from .worker import Worker

log = logging.getLogger("crane")

LINGER_SECONDS = 1.0


class _Shared:
    """The service of one worker on one loop, for as long as any call of `run` waits."""

    def __init__(self, worker: "Worker", loop: asyncio.AbstractEventLoop) -> None:
        self.service = Service(worker, is_implicit=True)
        self.users = 0
        self.logging = ExitStack()
        self.paused_at = 0.0
        self.ended = _start(self._serve(), loop)

    async def _serve(self) -> None:
        # Callers that wait find the error in the service.
        with suppress(Exception):
            await self.service.serve()


_lock = greenlets.ModuleLock()
# By process, since a fork does not copy the thread of a loop.
_loops: dict[int, asyncio.AbstractEventLoop] = {}
_shared: "dict[tuple[Worker, asyncio.AbstractEventLoop], _Shared]" = {}
_lingering: "dict[tuple[Worker, asyncio.AbstractEventLoop], _Shared]" = {}
_ending: set[_Shared] = set()


@contextmanager
def serving(worker: "Worker") -> Generator[Service, None, None]:
    """Makes sure that a worker is served during a block that blocks its thread."""
    if service := service_of(worker):
        refuse_blocking(service)
        yield service
        return
    loop = _background_loop()
    shared = _join(worker, loop)
    is_interrupted = False
    try:
        yield shared.service
    except BaseException as error:
        is_interrupted = not isinstance(error, Exception)
        raise
    finally:
        if _leave(worker, loop):
            with shared.logging.pop_all():
                has_paused = False
                try:
                    has_paused = not is_interrupted and shared.service.pause() and _linger(shared, loop)
                finally:
                    if not has_paused:
                        wait_for_end(shared.service, is_interrupted)


@asynccontextmanager
async def serving_async(worker: "Worker") -> AsyncGenerator[Service, None]:
    """Makes sure that a worker is served during a block, on the running loop if it is not yet."""
    if service := service_of(worker):
        yield service
        return
    loop = asyncio.get_running_loop()
    shared = _join(worker, loop)
    is_interrupted = False
    try:
        yield shared.service
    except BaseException as error:
        is_interrupted = not isinstance(error, Exception)
        raise
    finally:
        if _leave(worker, loop):
            ended = asyncio.wrap_future(shared.service.ended)
            with shared.logging:
                for _ in _stopping(shared.service, is_interrupted):
                    await asyncio.wait([ended], timeout=0.05)


def refuse_blocking(service: Service) -> None:
    """Raises if this thread is the one that the service needs."""
    if service.loop and service.loop is running_loop():
        raise RuntimeError(
            "waiting for a run would block the event loop that serves it; use `await flow.run_async(...)`, "
            "or `start_async` and `await handle.result()`"
        )


def _join(worker: "Worker", loop: asyncio.AbstractEventLoop) -> _Shared:
    with _lock:
        if not (shared := _shared.get((worker, loop))):
            shared = _shared[worker, loop] = _resumed(worker, loop) or _Shared(worker, loop)
            shared.logging.enter_context(_logging())
        shared.users += 1
        return shared


def _leave(worker: "Worker", loop: asyncio.AbstractEventLoop) -> bool:
    with _lock:
        shared = _shared[worker, loop]
        shared.users -= 1
        return not shared.users and bool(_shared.pop((worker, loop)))


def _linger(shared: _Shared, loop: asyncio.AbstractEventLoop) -> bool:
    """Keeps a paused service for the next `run`, unless another thread has left one."""
    with _lock:
        if _lingering.setdefault((shared.service.worker, loop), shared) is not shared:
            return False
        is_first, shared.paused_at = not shared.paused_at, time.monotonic()
    if is_first:
        loop.call_soon_threadsafe(_expire, shared, loop, context=contextvars.Context())
    return True


def _expire(shared: _Shared, loop: asyncio.AbstractEventLoop) -> None:
    key = (shared.service.worker, loop)
    with _lock:
        if _lingering.get(key) is shared and time.monotonic() >= shared.paused_at + LINGER_SECONDS:
            _end(_lingering.pop(key))
        elif not shared.ended.done() or _lingering.get(key) is shared:
            loop.call_later(0.25, _expire, shared, loop)


def _resumed(worker: "Worker", loop: asyncio.AbstractEventLoop) -> _Shared | None:
    if (shared := _lingering.get((worker, loop))) and not shared.service.resume():
        _end(shared)
        shared = None
    _lingering.pop((worker, loop), None)
    return shared


def _end(shared: _Shared) -> None:
    _ending.add(shared)
    shared.ended.add_done_callback(lambda _: _ending.discard(shared))
    shared.service.stop()


@atexit.register
def end_lingering() -> None:
    """Stops the workers that linger, and waits until they have left their nodes."""
    with _lock:
        while _lingering:
            _end(_lingering.popitem()[1])
    concurrent.futures.wait([shared.ended for shared in list(_ending)])


greenlets.before_patch.append(end_lingering)


def _forget() -> None:
    """A child that was forked has none of the threads of its parent's workers."""
    global _lock
    _lock = greenlets.ModuleLock()
    _shared.clear()
    _lingering.clear()
    _ending.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget)


def wait_for_end(service: Service, is_interrupted: bool) -> None:
    """Stops a service that has another thread."""
    for _ in _stopping(service, is_interrupted):
        concurrent.futures.wait([service.ended], timeout=0.05)


def _stopping(service: Service, is_interrupted: bool) -> Generator[None, None, None]:
    """Stops a service, and yields until it has ended. After Ctrl-C it waits only for what cannot be repeated."""
    service.stop()
    tell_at: float | None = time.monotonic() + 0.3
    try:
        while not service.ended.done():
            if is_interrupted and not service.has_effect_under_way():
                service.stop()
            elif tell_at and time.monotonic() > tell_at:
                tell_at = None
                message = f"crane: waiting up to {service.grace:g}s for running steps; press Ctrl-C to stop now"
                print(message, file=sys.stderr, flush=True)
            yield
    finally:
        service.stop()


@contextmanager
def _logging() -> Generator[None, None, None]:
    """Shows the messages of the SDK and of `ctx.logger`, unless the program has set up logging."""
    if log.hasHandlers():
        yield
        return
    handler, level = logging.StreamHandler(), log.level
    handler.setFormatter(logging.Formatter("%(levelname)s %(name)s: %(message)s"))
    log.addHandler(handler)
    log.setLevel(level or logging.INFO)
    try:
        yield
    finally:
        log.removeHandler(handler)
        log.setLevel(level)


def used_loop() -> asyncio.AbstractEventLoop | None:
    """The loop of `run`, if this process has one."""
    return _loops.get(os.getpid())


def in_background(function: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Runs an async function on the loop of `run`. Raises `RuntimeError` if that loop cannot work."""
    loop = _background_loop()
    _start(function(), loop)


def _start(coroutine: Coroutine[Any, Any, None], loop: asyncio.AbstractEventLoop) -> concurrent.futures.Future[None]:
    return detached(asyncio.run_coroutine_threadsafe, coroutine, loop)


def _background_loop() -> asyncio.AbstractEventLoop:
    """One loop for all calls of `run`: the clients that a module has made stay bound to the first that they meet."""
    with _lock:
        if not (loop := used_loop()):
            loop = _loops[os.getpid()] = detached(greenlets.new_loop)
            start_thread("crane-loop", loop.run_forever)
    greenlets.check(loop)
    return loop

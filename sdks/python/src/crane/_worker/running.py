"""What `crane.running()` returns. All its calls in a process share one service in the background."""

import asyncio
import atexit
import concurrent.futures.thread
import importlib
import inspect
import logging
import os
import sys
import threading
import traceback
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, suppress
from typing import TYPE_CHECKING, Any

from .._engine.scope import running_loop
from .._support.detached import start_timer
from . import serving
from .service import Service

if TYPE_CHECKING:
    from .worker import Worker

log = logging.getLogger("crane")

# On an event loop, `async with` may be about to follow the call, and then no workflow must begin on another loop.
_CLAIM_SECONDS = 0.5
# A process that forks soon should not be in the middle of a start, but a server that is down must not keep it waiting.
_START_SECONDS = 5


class _Background:
    """The service, and the calls that want it."""

    def __init__(self, worker: "Worker") -> None:
        self.service = Service(worker, embeds=True)
        self.service.announce()
        self.holders: set[Running] = set()
        self.is_begun = False

    def begin(self) -> None:
        with _lock:
            if self.is_begun or not self.holders:
                return
            self.is_begun = True
        try:
            serving.in_background(self._serve)
        except RuntimeError as error:
            self.service.error = error
            self.service.end()
            raise

    async def _serve(self) -> None:
        with suppress(Exception):
            await self.service.serve()
        self.service.log_early_end()


_lock = threading.Lock()
_current: _Background | None = None


class Running:
    """Serves from its creation until `stop`, the end of its `with` block, or the end of the process."""

    def __init__(self, worker: "Worker", on_async_with: Callable[[], None]) -> None:
        self._worker = worker
        self._on_async_with = on_async_with
        self._block: AbstractAsyncContextManager[None] | None = None
        self._background: _Background | None = None
        if _is_importing_for_spawn():
            return
        background = self._hold()
        if running_loop():
            start_timer(_CLAIM_SECONDS, background.begin)
        else:
            background.begin()
            concurrent.futures.wait([background.service.ready], _START_SECONDS)

    def stop(self) -> None:
        """Waits for running steps for up to `grace`, and stops serving, unless another call still wants that."""
        if service := self._let_go():
            serving.wait_for_end(service, is_interrupted=False)

    def __enter__(self) -> "Running":
        background = self._background or self._hold()
        background.begin()
        try:
            background.service.ready.result()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        if service := self._let_go():
            serving.wait_for_end(service, isinstance(error, KeyboardInterrupt))
            if service.error and not error:
                raise service.error

    async def __aenter__(self) -> None:
        if service := self._let_go():
            service.stop()
            await asyncio.wrap_future(service.ended)
        self._on_async_with()
        self._block = Service(self._worker, embeds=True).running()
        await self._block.__aenter__()

    async def __aexit__(self, *error: Any) -> None:
        if self._block:
            await self._block.__aexit__(*error)

    def _hold(self) -> _Background:
        global _current
        _add_hooks()
        with _lock:
            if not _current or _current.service.ended.done():
                _current = _Background(self._worker)
            self._background = _current
            _current.holders.add(self)
            return _current

    def _let_go(self) -> Service | None:
        """Returns the service if the caller has to stop it."""
        global _current
        if not (background := self._background):
            return None
        with _lock:
            background.holders.discard(self)
            if background.holders or _current is not background:
                return None
            _current = None
        if not background.is_begun:
            background.service.end()
            return None
        return background.service


def _is_importing_for_spawn() -> bool:
    """Whether `multiprocessing` has spawned this process, and executes its parent's script only to find functions."""
    process = sys.modules.get("multiprocessing.process")
    return bool(process and getattr(process.current_process(), "_inheriting", False))


_is_registered = False


def _add_hooks() -> None:
    global _is_registered
    if not _is_registered:
        _is_registered = True
        # The start would import these in other threads. A process that is forked meanwhile inherits the lock of such a
        # module, and hangs when it needs the module.
        for name in ("csv", "encodings.idna"):
            importlib.import_module(name)
        sys.addaudithook(_stop_in_reloader)
        atexit.register(_stop_all)
        # At `atexit`, running steps can no longer use thread pools. This private hook is the one that closes them.
        with suppress(AttributeError, RuntimeError):
            vars(threading)["_register_atexit"](_stop_if_last)


def _stop_in_reloader(event: str, _: object) -> None:
    """The reloaders of Flask and Django run the program again in a child, while this process keeps the first code."""
    if event == "subprocess.Popen":
        callers = traceback.walk_stack(inspect.currentframe())
        if any(frame.f_code.co_name == "restart_with_reloader" for frame, _ in callers):
            _stop_all()


def _stop_if_last() -> None:
    """The main thread has ended, but the program may go on in others."""
    others = [one for one in threading.enumerate() if not one.daemon and one is not threading.main_thread()]
    pools = concurrent.futures.thread.__name__
    if all(getattr(vars(one).get("_target"), "__module__", None) == pools for one in others):
        _stop_all()


def _stop_all() -> None:
    for holder in list(_current.holders) if _current else ():
        with suppress(KeyboardInterrupt):
            holder.stop()


def _forget() -> None:
    """A child that was forked has none of the threads that serve, and gets none, since it may be a step's helper."""
    global _lock, _current
    _lock, _current = threading.Lock(), None


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget)

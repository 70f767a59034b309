"""Applies the rows of the `table` while they are needed, and takes them back."""

import asyncio
import functools
import importlib
import logging
import os
import sys
import threading
from collections import Counter
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from operator import attrgetter
from types import ModuleType
from typing import Any

from .._engine import around, warnings
from .._integrations import django
from .._model_proxy import routing
from .imports import Finder
from .table import LOOP_CLASS, TABLE, Patch, Registration, When
from .wrap import Wrapper, function_of

log = logging.getLogger("crane")

_PATCHES = [row for row in TABLE if isinstance(row, Patch) and sys.version_info >= row.since]
_REGISTRATIONS = [row for row in TABLE if isinstance(row, Registration)]
_LISTENERS = {name: row for row in _REGISTRATIONS for name in row.listeners}

# No import happens under it, since an importing thread takes it while it holds its module's lock.
_lock = threading.RLock()
_users = Counter[tuple[When, asyncio.AbstractEventLoop | None]]()
_wrappers: dict[Patch, dict[int, list[Wrapper]]] = {}
"""For each patch that is applied, by the id of the module or of the loop's class."""
_undos: dict[tuple[Registration, asyncio.AbstractEventLoop], Callable[[], None] | None] = {}
_skipped: dict[str, When | None] = {}
"""The message about each row that has not fitted, and when that row would record."""

around.resources = django


@functools.cache
def instrument() -> None:
    """Records the model calls and the MCP calls that any library makes inside a workflow.

    Requests that httpx, httpx2, aiohttp, requests or DSPy would send to a configured provider go to Crane, which pays
    them from the run's budget and answers them from the record in a replay. The jobs that a workflow gives to a
    `ThreadPoolExecutor` stay inside it. Outside of workflows, these libraries behave as before. Call it once, before or
    after they are imported.
    """
    routing.start_routing()
    _acquire(When.INSTRUMENTED, None)


@contextmanager
def applied(when: When) -> Generator[None, None, None]:
    """Applies the rows for a worker on the running loop. Blocks may overlap, and the last one takes them back."""
    loop = asyncio.get_running_loop()
    _acquire(when, loop)
    try:
        yield
    finally:
        _release(when, loop)


def _acquire(when: When, loop: asyncio.AbstractEventLoop | None) -> None:
    with _lock:
        _users[when, loop] += 1
        _finder.listen()
        for row in _REGISTRATIONS:
            if loop and row.install and row.when is when and (row, loop) not in _undos:
                try:
                    _undos[row, loop] = row.install(loop)
                except Exception as error:
                    _skip(row, row.targets[0], error)
        _publish_skipped()
        wanted = [patch for patch in _PATCHES if _holds(patch.when)]
    for patch in wanted:
        for name in patch.modules:
            if name == LOOP_CLASS:
                if loop and not isinstance(loop, asyncio.BaseEventLoop):
                    _apply(patch, type(loop).__name__, type(loop))
            elif sys.modules.get(name):
                # This waits for another thread that is still importing the module.
                with suppress(ImportError):
                    _apply(patch, name, importlib.import_module(name))
    for name in filter(sys.modules.get, _LISTENERS):
        with suppress(ImportError):
            _listen(name, importlib.import_module(name))


def _release(when: When, loop: asyncio.AbstractEventLoop) -> None:
    with _lock:
        _users[when, loop] -= 1
        if _users[when, loop]:
            return
        del _users[when, loop]
        for row in _REGISTRATIONS:
            if row.when is when and (undo := _undos.pop((row, loop), None)):
                undo()
        for patch in [patch for patch in _wrappers if not _holds(patch.when)]:
            for wrappers in _wrappers.pop(patch).values():
                _remove(wrappers)


def _holds(states: When) -> bool:
    return any(when in states for when, _ in _users)


def _on_imported(name: str, module: ModuleType) -> None:
    for patch in _PATCHES:
        if name in patch.modules:
            _apply(patch, name, module, is_fresh=True)
    if name in _LISTENERS:
        _listen(name, module)


def _listen(name: str, module: ModuleType) -> None:
    row = _LISTENERS[name]
    with _lock:
        try:
            if isinstance(row.when, When) and _holds(row.when):
                row.listeners[name](module)
        except Exception as error:
            _skip(row, row.targets[0], error)


def _apply(patch: Patch, name: str, root: Any, is_fresh: bool = False) -> None:
    """Sets all hooks of a patch, or none. A module that `is_fresh` may have been reloaded, and has new classes then."""
    with _lock:
        earlier = _wrappers.get(patch, {}).get(id(root))
        if earlier and any(wrapper.is_lost for wrapper in earlier):
            _remove(earlier)
        elif not _holds(patch.when) or (earlier is not None and not is_fresh):
            return
        wrappers: list[Wrapper] = []
        path = ""
        try:
            for path in patch.needs:
                attrgetter(path)(root)
            for path, hook in {**patch.before, **patch.around}.items():
                holder, _, last = path.rpartition(".")
                owner = attrgetter(holder)(root) if holder else root
                # A library may be loaded under two names.
                if not (isinstance(present := function_of(owner, last), Wrapper) and present.is_active):
                    wrappers.append(Wrapper(owner, last, hook, path in patch.around, patch.applies))
        except Exception as error:
            _remove(wrappers)
            _skip(patch, f"{name}.{path}", error)
        _wrappers.setdefault(patch, {}).setdefault(id(root), []).extend(wrappers)


def _remove(wrappers: list[Wrapper]) -> None:
    while wrappers:
        wrappers.pop().remove()


def _skip(row: Patch | Registration, target: str, error: Exception) -> None:
    message = (
        f"Crane's patch of {target} does not fit the installed version ({error}), and is skipped. "
        f"Upgrade the library or Crane to get the patch back. Its purpose: {row.reason}"
    )
    if message not in _skipped:
        _skipped[message] = row.records
        log.warning("%s", message)
        _publish_skipped()


def _publish_skipped() -> None:
    for message, records in _skipped.items():
        if records and _holds(records):
            warnings.warn_every_run(message)


def _renew_lock() -> None:
    """A child that was forked lacks the thread that may have held the lock."""
    global _lock
    _lock = threading.RLock()


_finder = Finder({name for patch in _PATCHES for name in patch.modules}.union(_LISTENERS), _on_imported)

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_renew_lock)

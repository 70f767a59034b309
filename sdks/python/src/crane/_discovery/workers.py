"""The workers of this process. Files find their server by them, and a plan the tools that it needs."""

import functools
import itertools
import os
import re
import weakref
from collections.abc import Mapping
from typing import Any, Protocol

from .destination import Destination, Settings, destination_of


class Registered(Settings, Protocol):
    """A worker, as far as files and plans know it."""

    @property
    def tools(self) -> Mapping[str, Any]: ...
    @property
    def workflows(self) -> Mapping[str, Any]: ...
    def _served_at(self) -> Destination | None: ...


_workers: "weakref.WeakValueDictionary[int, Registered]" = weakref.WeakValueDictionary()
_numbers = itertools.count()


def register(worker: Registered) -> None:
    """Notes a worker for as long as the program keeps it."""
    if worker not in _workers.values():
        _workers[next(_numbers)] = worker


def unregister(worker: Registered) -> None:
    """Undoes `register`."""
    for number in [number for number, one in _workers.items() if one is worker]:
        del _workers[number]


def workers() -> list[Registered]:
    """All workers, the newest first."""
    return list(_workers.values())[::-1]


def declarations_for(plan: str, servers: set[str]) -> dict[str, dict[str, Any]]:
    """The tools and workflows that the text of a plan names, of the workers that are not for another server."""
    words = set(re.findall(r"[\w.-]+", plan))
    # Declaring a workflow starts its schedule, so a word that merely equals its name is not enough.
    called = set(re.findall(r"""\b(?:tool|plan|workflow)["']?\s*:\s*["']?([\w.-]+)""", plan))
    found: dict[str, dict[str, Any]] = {}
    for worker in reversed(workers()):
        if not worker.server or servers & {url.strip().rstrip("/") for url in worker.server.split(",")}:
            found.update((name, tool.declaration) for name, tool in worker.tools.items() if name in words)
            found.update((name, flow.declaration) for name, flow in worker.workflows.items() if name in called)
    return found


def default_destination() -> Destination:
    """Where the newest worker that serves is, or else the newest one that could."""
    made = workers()
    for worker in made:
        if served_at := worker._served_at():  # pyright: ignore[reportPrivateUsage]
            return served_at
    if worker := next((worker for worker in made if worker.workflows), made[0] if made else None):
        return destination_of(worker, embeds=bool(worker.workflows))
    return _default(os.environ.get("CRANE_SERVER"))


@functools.lru_cache(maxsize=1)
def _default(server: str | None) -> Destination:
    return Destination(server, None, None)

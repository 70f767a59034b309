"""The workers of this process. Files find their server by them, and a plan the tools that it needs."""

import itertools
import re
import weakref
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .._worker.worker import Worker

_workers: "weakref.WeakValueDictionary[int, Worker]" = weakref.WeakValueDictionary()
_numbers = itertools.count()


def register(worker: "Worker") -> None:
    """Notes a worker for as long as the program keeps it."""
    if worker not in _workers.values():
        _workers[next(_numbers)] = worker


def unregister(worker: "Worker") -> None:
    """Undoes `register`."""
    for number in [number for number, one in _workers.items() if one is worker]:
        del _workers[number]


def workers() -> "list[Worker]":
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

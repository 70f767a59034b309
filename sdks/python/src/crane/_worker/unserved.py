"""Warns if a run is started or a chat pass is made on the embedded node, and no process serves the workflow.

A program may serve right after its `start`, so the node is asked a moment later, or when the program ends before that.
"""

import atexit
import logging
import os
import time
from contextlib import suppress
from typing import TYPE_CHECKING

from pydantic_core import from_json

from .._discovery.destination import Destination
from .._errors import Error
from .._support.blocking import finish
from .._support.detached import start_timer

if TYPE_CHECKING:
    from .worker import Worker

log = logging.getLogger("crane")

_PATIENCE_SECONDS = 2

_doubted: "dict[str, tuple[Worker, Destination]]" = {}
_warned: set[str] = set()


def doubt(worker: "Worker", workflow: str, destination: Destination) -> None:
    """Notes a start of a workflow that this process does not serve."""
    entry = (worker, destination)
    if workflow not in _warned and _doubted.setdefault(workflow, entry) is entry:
        # In an exit handler no thread may begin.
        with suppress(RuntimeError):
            start_timer(_PATIENCE_SECONDS, _check, workflow)


def settle(worker: "Worker") -> None:
    """Notes that a worker serves."""
    for workflow, (owner, _) in list(_doubted.items()):
        if owner is worker:
            _doubted.pop(workflow, None)


def _check(workflow: str) -> None:
    if not (entry := _doubted.get(workflow)):
        return
    with suppress(Error, TimeoutError):
        data, _ = finish(entry[1].blocking.request("GET", "/workers", deadline=time.monotonic() + 5))
        is_served = any(workflow in session["tools"] for session in from_json(data))
        if _doubted.pop(workflow, None) and not is_served:
            _warned.add(workflow)
            log.warning(
                'no process serves the workflow "%s", so its runs wait; call crane.running() in this '
                "program, or crane.serve() in another one in the same folder",
                workflow,
            )
    _doubted.pop(workflow, None)


# `embedded` has registered the end of the node before, so that comes later.
@atexit.register
def _check_all() -> None:
    for workflow in list(_doubted):
        _check(workflow)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_doubted.clear)

"""The rules of a *replay worker*, which any program becomes when `crane eval run --work` starts it.

It serves only the replays of its group. The node answers their steps and tools from the record of an earlier run, and
nothing else in the process may run one. The mode belongs to the process, so that its threads and children have it too.
"""

import os
from typing import Any

from .._errors import Error

_VARIABLE = "CRANE_REPLAY_GROUP"
_PREFIX = "replay:"

steps: set[str] = set()
"""For rehearsals: the steps that are defined outside of workflows, and the tools and workflows behind `tool:`."""


def is_active() -> bool:
    """Whether this process is a replay worker."""
    return bool(os.environ.get(_VARIABLE))


def group() -> str:
    """The group of its polls. Raises `ValueError` for one with which it would also get the tasks of real runs."""
    if not (name := os.environ[_VARIABLE]).startswith(_PREFIX):
        raise ValueError(f'invalid {_VARIABLE} "{name}"; use a name that begins with "{_PREFIX}", or unset it')
    return name


def refuse_unrecorded(what: str) -> None:
    """Raises in a replay worker. It precedes each call of a step or a tool that the node does not decide."""
    if is_active():
        raise RuntimeError(
            f"{what} is called outside of a workflow, and a replay worker runs no step or tool; a thread gets the "
            "workflow's context from asyncio.to_thread or contextvars.copy_context().run"
        )


def without_triggers(declaration: dict[str, Any]) -> dict[str, Any]:
    """The declaration of a workflow without the members that start runs."""
    settings: dict[str, Any] = declaration["workflow"]
    return declaration | {"workflow": {name: one for name, one in settings.items() if name not in ("schedule", "hook")}}


def stray_task(tasks: list[dict[str, Any]]) -> Error | None:
    """The error for a task of a real run, which a replay worker would get from a node of an earlier release."""
    for task in tasks:
        if "replay_of" not in task.get("workflow", ()):
            return Error(
                f"a replay worker has got a task of run {task['run_id']}, which is no replay; "
                f"upgrade the server, or unset {_VARIABLE}"
            )
    return None

"""Finds the tools of installed packages that work on the state of a graph of LangGraph, such as a list of todos.

A replay builds that state again by running them, so they need no step. The same tool may write to a disk in another
configuration, which is why each call is watched: it must read the graph's channels, or return an update for them.
"""

import contextvars
import re
import sys
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from .._engine.scope import current
from .._support import frames

_NAME = re.compile(r"[\w.-]{1,128}", re.ASCII)
_MOST_TOOLS = 64


@dataclass(slots=True)
class _Use:
    has_read: bool = False
    result: Any = None


_use = contextvars.ContextVar[_Use | None]("crane_tool_use", default=None)


def run(original: Any, tool: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Watches a call of a tool."""
    with _watched(tool) as use:
        use.result = original(tool, *args, **kwargs)
    return use.result


async def run_async(original: Any, tool: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Like `run`, for async code."""
    with _watched(tool) as use:
        use.result = await original(tool, *args, **kwargs)
    return use.result


def note_read() -> None:
    """Notes that the running tool reads a channel."""
    if use := _use.get():
        use.has_read = True


@contextmanager
def _watched(tool: Any) -> Generator[_Use, None, None]:
    outer, scope = _use.get(), current.get()
    _use.set(use := _Use())
    try:
        yield use
    finally:
        _use.set(outer)
        if scope and scope.attempt.traffic and _NAME.fullmatch(tool.name) and _is_of_package(tool):
            tools = scope.attempt.traffic.state_tools
            if not (use.has_read or _is_update(use.result)):
                tools[tool.name] = False
            elif len(tools) < _MOST_TOOLS:
                tools.setdefault(tool.name, True)


def _is_of_package(tool: Any) -> bool:
    code: object = getattr(tool, "func", None) or getattr(tool, "coroutine", None) or tool
    name = getattr(code, "__module__", "")
    # The module of a partial function says nothing about its code.
    return name in sys.modules and name not in sys.stdlib_module_names and not frames.is_users(sys.modules[name])


def _is_update(result: Any) -> bool:
    command: Any = getattr(sys.modules.get("langgraph.types"), "Command", ())
    update: Any = result.update if isinstance(result, command) else None
    return hasattr(update, "keys") and any(key != "messages" for key in update)

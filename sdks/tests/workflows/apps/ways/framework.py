"""A framework that Crane has never heard of. The test installs it as the package `agentry`."""

import threading
from collections.abc import Callable
from typing import Any


class Invocation:
    """What it gives to a tool."""

    def __init__(self, memory: dict[str, Any]) -> None:
        self.memory, self.lock = memory, threading.Lock()


def use(tool: Callable[..., Any], memory: dict[str, Any], **arguments: Any) -> object:
    """Like most frameworks, it shows an error only to its model."""
    try:
        return tool(invocation=Invocation(memory), **arguments)
    except TypeError:
        return "the tool has failed"

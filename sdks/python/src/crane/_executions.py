"""Tells a module or a notebook's cell that is executed again from a second definition with a taken name."""

import functools
import os
import sys
from types import FrameType
from typing import Any, cast

# IPython executes each statement of a cell as a module of its own, from this function.
_CELL = ("IPython.core.interactiveshell", "run_ast_nodes")


class Made:
    """Which execution of which module makes a definition of a function. It is created while that happens."""

    def __init__(self, function: Any) -> None:
        frame: FrameType | None = sys._getframe(1)  # pyright: ignore[reportPrivateUsage]
        while frame and frame.f_code.co_name != "<module>":
            frame = frame.f_back
        members: dict[str, Any] = frame.f_globals if frame else {}
        self._execution = frame and (_cell(frame) or frame)
        name, file = members.get("__name__"), members.get("__file__")
        self._home = os.path.abspath(file) if isinstance(file, str) else name
        while isinstance(function, functools.partial):
            function = cast("functools.partial[Any]", function).func
        named: Any = function if hasattr(function, "__qualname__") else type(cast(object, function))
        self.is_in_own_module: bool = named.__module__ == name
        self._function = (None if self.is_in_own_module else named.__module__, named.__qualname__)
        self.identity = (name, self._home, self._function)
        """The same for each execution of a module."""

    def __getstate__(self) -> dict[str, Any]:
        """Frameworks copy tools, and a frame cannot be copied."""
        return vars(self) | {"_execution": None}

    def repeats(self, earlier: "Made") -> bool:
        """Whether it is a later execution of the same file. A script may be imported again under another name."""
        is_same = (self._home, self._function) == (earlier._home, earlier._function)
        return is_same and self._execution is not earlier._execution

    def reloads(self, earlier: "Made") -> bool:
        """Whether it is a later execution of the same module."""
        return self.identity == earlier.identity and self.repeats(earlier)


def _cell(statement: FrameType) -> FrameType | None:
    frame = statement.f_back and statement.f_back.f_back
    return frame if frame and (frame.f_globals.get("__name__"), frame.f_code.co_name) == _CELL else None

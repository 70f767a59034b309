"""Tells a module or a notebook's cell that is executed again from a second definition with a taken name."""

import functools
import os
import sys
from types import FrameType
from typing import Any, cast

# IPython executes each statement of a cell as a module of its own, from this function.
_CELL = ("IPython.core.interactiveshell", "run_ast_nodes")
# The second is the script in a process that `multiprocessing` has spawned.
_SCRIPTS = ("__main__", "__mp_main__")

_latest: dict[object, object] = {}
"""The latest execution of each imported module."""


class Definer:
    """Which execution of which module makes a definition of a function. It is created while that happens."""

    def __init__(self, function: Any) -> None:
        frame: FrameType | None = sys._getframe(1)  # pyright: ignore[reportPrivateUsage]
        while frame and frame.f_code.co_name != "<module>":
            frame = frame.f_back
        members: dict[str, Any] = frame.f_globals if frame else {}
        self._execution = frame and (_cell(frame) or frame)
        name, file = members.get("__name__"), members.get("__file__")
        self._home = os.path.abspath(file) if isinstance(file, str) else name
        self.module = (name, self._home)
        self.is_in_script: bool = name in _SCRIPTS
        # Cells, prompts and `exec` only add to a module.
        origin = getattr(members.get("__spec__"), "origin", None)
        self._is_whole = frame is not None and frame.f_code.co_filename == origin
        while isinstance(function, functools.partial):
            function = cast("functools.partial[Any]", function).func
        named: Any = function if hasattr(function, "__qualname__") else type(cast(object, function))
        self.is_in_own_module: bool = named.__module__ == name
        self._function = (None if self.is_in_own_module else named.__module__, named.__qualname__)
        self.identity = (name, self._home, self._function)
        """Identifies the definition, and stays the same when its module is executed again."""

    def __getstate__(self) -> dict[str, Any]:
        """Frameworks copy tools, and a frame cannot be copied."""
        return vars(self) | {"_execution": None}

    def repeats(self, earlier: "Definer") -> bool:
        """Whether it is a later execution of the same file. A script may be imported again under another name."""
        is_same = (self._home, self._function) == (earlier._home, earlier._function)
        return is_same and self._execution is not earlier._execution

    def reloads(self, earlier: "Definer") -> bool:
        """Whether it is a later execution of the same module."""
        return self.identity == earlier.identity and self.repeats(earlier)

    def begins_again(self) -> bool:
        """Whether a whole module is being executed again. Only the first call in each execution says so."""
        if not self._is_whole:
            return False
        earlier, _latest[self.module] = _latest.get(self.module, self._execution), self._execution
        return earlier is not self._execution


def _cell(statement: FrameType) -> FrameType | None:
    frame = statement.f_back and statement.f_back.f_back
    return frame if frame and (frame.f_globals.get("__name__"), frame.f_code.co_name) == _CELL else None

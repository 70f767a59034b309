"""Whose code a frame of the stack runs: the user's, an installed package's, or that of Python itself."""

import functools
import os
import sys
import sysconfig
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any, Literal

Owner = Literal["user", "package", "python"]

PACKAGE = (__package__ or "").partition(".")[0]
"""The name under which the SDK is imported."""

_PYTHON = sysconfig.get_path("stdlib") + os.sep
_INSTALLED = tuple(f"{os.sep}{name}{os.sep}" for name in ("site-packages", "dist-packages"))
# Below these, the stack belongs to whoever has started the event loop or the thread.
_BOTTOMS = {("asyncio.events", "_run"), ("asyncio.runners", "run"), ("asyncio.base_events", "run_forever")}

_applications: set[str] = set()

caller: Callable[[int], FrameType] = sys._getframe  # pyright: ignore[reportPrivateUsage]


def adopt(function: Any) -> None:
    """Counts the package of a workflow as the user's code, even if it is installed."""
    _applications.add(str(getattr(function, "__module__", "")).partition(".")[0])
    _owner.cache_clear()


def module_of(frame: FrameType) -> str:
    """The name of the frame's module."""
    return frame.f_globals.get("__name__") or ""


def owner_of(frame: FrameType) -> Owner:
    """Whose code it is. Crane counts as a package."""
    return _owner(frame.f_code.co_filename, module_of(frame))


def is_users(module: Any) -> bool:
    """Whether a module is the user's."""
    members: dict[str, Any] = getattr(module, "__dict__", {})
    name, file = members.get("__name__"), members.get("__file__")
    return name == "__main__" or (isinstance(file, str) and _owner(file, str(name)) == "user")


def package_of(frame: FrameType) -> str:
    """The name of the frame's top-level package."""
    return module_of(frame).partition(".")[0]


def runs_users_code(frame: FrameType) -> bool:
    """Whether the frame is the user's. Generated code, such as a dataclass's constructor, belongs to its module."""
    if frame.f_code.co_filename.startswith("<"):
        return is_users(sys.modules.get(module_of(frame)))
    return owner_of(frame) == "user"


def owner_of_class(cls: type) -> Owner:
    """Whose class it is."""
    name = str(cls.__module__)
    if isinstance(file := getattr(sys.modules.get(name), "__file__", None), str):
        return _owner(file, name)
    return "python" if name.partition(".")[0] in sys.stdlib_module_names else "user"


def is_sdk(frame: FrameType) -> bool:
    """Whether the frame is Crane's."""
    return module_of(frame).partition(".")[0] == PACKAGE


def outward(frame: FrameType | None) -> Iterator[FrameType]:
    """This frame and its callers, within the running task or thread."""
    while frame and (module_of(frame), frame.f_code.co_name) not in _BOTTOMS:
        yield frame
        frame = frame.f_back


def beyond_python(frame: FrameType | None) -> FrameType | None:
    """The first frame outside of the standard library."""
    return next((one for one in outward(frame) if owner_of(one) != "python"), None)


def place(frame: FrameType) -> str:
    """The file and the line."""
    # An instruction that several branches share has no line of its own.
    before = (line for start, _, line in frame.f_code.co_lines() if line and start <= frame.f_lasti)
    return f"{frame.f_code.co_filename}:{frame.f_lineno or [0, *before][-1]}"


def users_place(otherwise: str = "an unknown place") -> str:
    """Where the user's code has led to the running code; in a task of a library, where that library is."""
    stack = [one for one in outward(caller(1)) if owner_of(one) != "python" and not is_sdk(one)]
    found = next((one for one in stack if owner_of(one) == "user"), stack[-1] if stack else None)
    return place(found) if found else otherwise


@functools.lru_cache(maxsize=4096)
def _owner(file: str, module: str) -> Owner:
    package = module.partition(".")[0]
    if package == PACKAGE:
        return "package"
    if any(part in file for part in _INSTALLED):
        return "user" if package in _applications else "package"
    return "python" if file.startswith((_PYTHON, "<frozen ")) else "user"

"""Which code a worker runs. The node keeps an open run with the workers of its code version."""

import functools
import hashlib
import inspect
import os
import re
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, cast

_DIGITS = 12
# A folder with more scripts than this is no program, and reading it would delay the start.
_MOST_NEIGHBORS = 1000
_INSTALLED = ("site-packages", "dist-packages", "node_modules")

_Files = dict[str, Path]
"""Source files by a name that is the same on every machine."""


class CodeVersion:
    """The settings `version` and `new_runs` of one worker, with their defaults."""

    def __init__(self, version: str | None, new_runs: bool | None) -> None:
        if new_runs not in (None, True, False):
            raise ValueError(f"invalid new_runs {new_runs!r}; use True or False")
        self._given = None if version is None else _checked(version, "version")
        self._new_runs = new_runs
        # Files that are edited later do not change the code that the process has loaded.
        self._digest = functools.cache(_digest)

    def of(self, functions: Iterable[Any]) -> str | None:
        """The version of a worker with these workflows, or `None` if one has no source. The first call reads files."""
        if self._given:
            return self._given
        if named := os.environ.get("CRANE_CODE_VERSION", "").strip():
            return _checked(named, "CRANE_CODE_VERSION")
        digests = {self._digest(*home) if (home := _home(function)) else "" for function in functions}
        return None if "" in digests else _hash("".join(sorted(digests)).encode())[:_DIGITS]

    def forget(self) -> None:
        """Has the files read again, since the process has loaded them again."""
        self._digest.cache_clear()

    def takes_new_runs(self) -> bool:
        """Whether the worker also begins runs, and does not only continue its own."""
        if self._new_runs is not None:
            return self._new_runs
        value = os.environ.get("CRANE_NEW_RUNS", "").strip()
        if value.lower() not in ("", "0", "1", "false", "true"):
            raise ValueError(f'invalid CRANE_NEW_RUNS "{value}"; use 0 for a worker that takes no new runs, or 1')
        return value.lower() not in ("0", "false")


def _checked(version: object, name: str) -> str:
    if isinstance(version, str) and re.fullmatch("[!-~]{1,128}", version):
        return version
    rule = "a string of 1 to 128 visible ASCII characters without spaces, such as a commit"
    raise ValueError(f"invalid {name} {version!r}; use {rule}")


def _home(function: Any) -> tuple[str, str] | None:
    """Where a function is defined: the kind of place, and its path or the name of the package."""
    inner = inspect.unwrap(function)
    # Since Python 3.14, a partial counts as a routine.
    if isinstance(inner, functools.partial):
        return _home(cast("functools.partial[Any]", inner).func)
    if not (inspect.isroutine(inner) or inspect.isclass(inner)):
        return _home(inner.__call__)
    module: dict[str, Any] = getattr(inner, "__globals__", {})
    if getattr(sys, "frozen", False):
        return "file", sys.executable
    # The prompt of an interpreter may have the `__file__` of the program that shows it.
    if not (file := module.get("__file__")) or inspect.getfile(inner).startswith("<"):
        return None
    if archive := getattr(module.get("__loader__"), "archive", None):
        return "file", archive
    if (package := (module.get("__package__") or "").partition(".")[0]) in sys.modules:
        return "package", package
    return "file" if Path(file).parent.name in _INSTALLED else "script", file


def _digest(kind: str, where: str) -> str:
    """The hash of the source files of a place, or "" if it has none."""
    if kind == "package":
        files = dict(_of_package(where))
    else:
        files = _beside(Path(where)) if kind == "script" else {"": Path(where)}
    lines = ""
    for name, file in sorted(files.items()):
        with suppress(OSError):
            if file.is_file():
                # Git may change the ends of lines for each system.
                content = file.read_bytes().replace(b"\r\n", b"\n")
                lines += f"{_hash(content)} {name}\n"
    return lines and _hash(os.fsencode(lines))


def _of_package(package: str) -> Iterator[tuple[str, Path]]:
    roots: Iterable[str] = getattr(sys.modules[package], "__path__", ())
    for root in roots:
        for folder, below, names in os.walk(root):
            below[:] = [name for name in below if _may_have_modules(Path(folder, name))]
            for name in filter(_is_source, names):
                yield Path(package, os.path.relpath(folder, root), name).as_posix(), Path(folder, name)


def _beside(script: Path) -> _Files:
    if script.suffix == ".pyc":
        return {}
    names: list[str] = []
    with suppress(OSError):
        names = [name for name in os.listdir(script.parent) if _is_source(name)]
    return {name: script.parent / name for name in [script.name, *(names if len(names) <= _MOST_NEIGHBORS else ())]}


def _may_have_modules(folder: Path) -> bool:
    is_environment = any(os.path.exists(folder / mark) for mark in ("pyvenv.cfg", "conda-meta"))
    return folder.name.isidentifier() and folder.name not in _INSTALLED and not is_environment


def _is_source(name: str) -> bool:
    return name.endswith(".py") and not name.startswith(".")


def _hash(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()

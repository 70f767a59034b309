"""Prints what the SDK changes in a process beyond its table: `process.py asyncio|uvloop [unlisted]`.

It imports each patched library that is installed, and compares all modules, their classes, and Python's hooks.
"""

import asyncio
import gc
import importlib
import json
import logging
import pkgutil
import signal
import sys
import threading
import time
import warnings
from collections.abc import Callable
from contextlib import suppress
from types import ModuleType
from typing import Any

LIBRARIES = """aiohttp agents concurrent.futures.thread django.db.backends.base.base dspy http.client httpx httpx2
    langgraph.checkpoint.memory langgraph.graph langgraph.store.memory mcp.client.session psycopg
    pydantic.main requests sqlalchemy uvloop"""

State = dict[tuple[int, str], tuple[str, object]]
"""By the id of an owner and the name of its member: the full name, and the value."""


def state() -> State:
    loop = asyncio.get_running_loop()
    hooks: dict[str, object] = {
        **{f"loop.{name}": vars(loop).get(name) for name in dir(type(loop)) if callable(getattr(type(loop), name))},
        "loop.set_task_factory": loop.get_task_factory(),
        "loop.set_exception_handler": loop.get_exception_handler(),
        "sys.meta_path": [*sys.meta_path, *sys.path_hooks],
        "gc.callbacks": [*gc.callbacks],
        "gc.set_threshold": gc.get_threshold(),
        "signal.signal": [*map(signal.getsignal, signal.valid_signals())],
        "sys.settrace": [sys.gettrace(), sys.getprofile(), threading.gettrace(), threading.getprofile()],
        "logging.basicConfig": [*logging.root.handlers, logging.root.level],
        "warnings.filters": [*warnings.filters],
    }
    if monitoring := getattr(sys, "monitoring", None):
        hooks["sys.monitoring"] = [(monitoring.get_tool(id), monitoring.get_events(id)) for id in range(6)]
    found: State = {(0, name): (name, value) for name, value in hooks.items()}
    for name, module in list(sys.modules.items()):
        if type(module) is ModuleType and name.partition(".")[0] not in ("crane", "__main__", "__mp_main__"):
            members = list(vars(module).items())
            found |= {(id(module), key): (f"{name}.{key}", id(one)) for key, one in members if callable(one)}
            for cls in (one for _, one in members if issubclass(type(one), type)):
                # A method that a class only inherits can be patched on it, too.
                for key, one in [*(cls.__base__ or cls).__dict__.items(), *cls.__dict__.items()]:
                    if callable(one) or issubclass(type(one), classmethod | property):
                        own = id(one) if key in vars(cls) else None
                        found[id(cls), key] = (f"{cls.__module__}.{cls.__qualname__}.{key}", own)
    return found


def listed(is_wanted: Callable[[Any], object]) -> dict[tuple[int, str], str]:
    """The targets of some rows, as far as their modules are loaded."""
    from crane._patches.table import LOOP_CLASS, TABLE, Patch

    found: dict[tuple[int, str], str] = {}
    for row in filter(is_wanted, TABLE):
        if isinstance(row, Patch) and sys.version_info < row.since:
            continue
        for target in row.targets:
            owner, _, name = target.rpartition(".")
            if owner == LOOP_CLASS:
                found |= {(id(type(asyncio.get_running_loop())), name): target} if sys.argv[1] == "uvloop" else {}
            elif not isinstance(row, Patch):
                found[(id(sys.modules[owner]), name) if name.endswith("hook") else (0, target)] = target
            elif any(f"{owner}.".startswith(f"{module}.") for module in row.modules if module in sys.modules):
                found[id(pkgutil.resolve_name(owner)), name] = target
    return found


async def main() -> None:
    before, problems = state(), list[str]()

    def compare(phase: str, is_wanted: Callable[[Any], object]) -> None:
        now, expected = state(), listed(is_wanted)
        changed = {key: name for key, (name, value) in before.items() if now.get(key, (0, value))[1] != value}
        problems.extend(f"{phase}: {name} is not listed" for key, name in changed.items() if key not in expected)
        missing = [name for key, name in expected.items() if key in before and key not in changed]
        problems.extend(f"{phase}: {name} is not set" for name in missing)

    import crane
    from crane._patches.table import When

    def stays(row: Any) -> bool:
        return getattr(row, "stays", False)

    def during(states: When) -> Callable[[Any], object]:
        return lambda row: stays(row) or (isinstance(row.when, When) and row.when & states)

    worker = crane.Worker()

    @worker.workflow
    async def flow() -> None:
        await asyncio.create_task(asyncio.sleep(0.001))

    compare("imported", lambda _: False)
    async with crane.testing.server():
        async with worker.running():
            await flow.run_async()
            compare("serving", during(When.WORKER | When.WORKFLOWS))
        compare("stopped", stays)
        crane.instrument()
        async with worker.running():
            await flow.run_async()
            compare("instrumented", during(~When(0)))
    if "unlisted" in sys.argv:
        time.__dict__["sleep"] = print
    compare("at the end", during(When.INSTRUMENTED))
    print(json.dumps(problems))


if __name__ == "__main__":
    for library in LIBRARIES.split():
        with suppress(ImportError):
            importlib.import_module(library)
    sys.modules[sys.argv[1]].run(main())

"""The process's default worker, which has the functions with `@crane.workflow` and `@crane.tool`."""

import os
import sys
from typing import TYPE_CHECKING, Any, TypedDict

from .._discovery.workers import register, unregister
from .._engine.around import Around
from .._engine.options import check
from .._engine.scope import running_loop
from .._serialization.values import Duration
from .running import Running
from .service import renew
from .worker import Worker

if TYPE_CHECKING:
    from typing_extensions import Unpack


class WorkerSettings(TypedDict, total=False):
    """The arguments of `Worker`."""

    server: str | None
    token: str | None
    name: str | None
    slots: int
    grace: Duration
    proxy: str | None
    workflow_slots: int
    data_dir: str | os.PathLike[str] | None
    version: str | None
    new_runs: bool | None
    max_stay: Duration
    stay_memory: int
    around_step: Around | None


class _Default(Worker):
    """It counts as one of the program's workers only when the program has used it."""

    _called = "crane"

    def __init__(self) -> None:
        super().__init__()
        unregister(self)
        self._settings: dict[str, Any] = {}

    def configure(self, changes: dict[str, Any]) -> None:
        register(self)
        if (settings := self._settings | changes) != self._settings:
            unregister(checked := Worker(**settings))
            self._settings = settings
            kept = {name: vars(self)[name] for name in ("tools", "workflows", "_aside", "_stops")}
            vars(self).update(vars(checked), **kept)
            renew(self)

    def prefer(self, module: object) -> None:
        """Serves the definitions of a module in the place of the script's, if it is an imported copy of that."""
        for copy in list(self._aside.values()):
            served = self._find(copy)
            if copy.made.module[0] == module and served and served.made.is_in_script and copy.made.repeats(served.made):
                self._put(copy)


worker = _Default()
workflow = worker.workflow
tool = worker.tool


def configure(**settings: "Unpack[WorkerSettings]") -> Worker:
    """Changes these settings of the default worker, before or after its definitions, and returns that worker.

    The settings are the arguments of `Worker`.
    """
    check(settings, WorkerSettings, "crane.configure")
    worker.configure({**settings})
    return worker


def serve(*, processes: int = 1) -> None:
    """Serves the default worker until SIGTERM or Ctrl-C, as `Worker.run` does."""
    if running_loop():
        raise RuntimeError("crane.serve() would block the running event loop; use crane.running()")
    worker.run(processes=processes)


def running() -> Running:
    """Serves the default worker beside the rest of the program, also what is defined later.

    With `with` it serves in a thread for the time of the block, and with `async with` on the running event loop. Called
    alone, it serves in a thread until the process ends. A process that is forked does not serve unless it calls it too.
    """
    register(worker)
    # With uvicorn.run("app:app"), the lifespan sets up the globals of the script's copy.
    caller = sys._getframe(1).f_globals.get("__name__")  # pyright: ignore[reportPrivateUsage]
    return Running(worker, lambda: worker.prefer(caller))

"""The worker as its users see it: tools, workflows, start and stop."""

import asyncio
import logging
import os
import socket
import sys
from collections.abc import AsyncGenerator, Callable, Mapping
from concurrent.futures import Future
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypedDict, TypeVar, overload

from . import _around, _child
from ._around import Around
from ._code_version import CodeVersion
from ._place import place_of
from ._processes import supervise
from ._service import Service, renew, request_stop, stop_at_signals
from ._tool import Tool
from ._values import Duration, duration, seconds
from ._workers import register, workers
from ._workflows import flow, sync_flow
from ._workflows.options import check
from ._workflows.serving import used_loop
from ._workflows.workflow import Decorator, Definition, Workflow, WorkflowSettings

if TYPE_CHECKING:
    from typing_extensions import Unpack

log = logging.getLogger("crane")
P = ParamSpec("P")
R = TypeVar("R")

# Each request names all held tasks, and must have room for a result beside them.
_MAX_SLOTS = 1000


class ToolOptions(TypedDict, total=False):
    """The settings of a tool."""

    name: str
    """What plans call it. Default: the function's name."""
    description: str
    """Default: the function's docstring."""
    timeout: Duration
    """How long an attempt may take. Default: 30 s."""
    idempotent: bool
    """Whether a repeat with the same key has no further effect (the default). If not, steps run at most once."""
    pure: bool
    """Whether a repeat changes nothing and costs nothing. Default: false."""
    lease: Duration
    """How long the worker may be silent before its tasks are lost. Default: 15 s; at least 3 s."""
    max_parallel: int
    """Most calls at the same time."""
    rate_limit: int
    """Most calls a second."""
    breaker: Mapping[str, Any]
    """Settings of the circuit breaker, as in the API."""


class Worker:
    """Serves tools and workflows. `server` and `token` default to CRANE_SERVER and CRANE_TOKEN at the start.

    `server` may name several nodes, separated by commas. `name` is a label for people, by default `SCRIPT@HOST:PID`.
    `slots` is the number of tasks at the same time, and `grace` the seconds that running tasks get when the worker
    stops. `proxy` is the URL of an HTTP proxy, by default CRANE_PROXY; "" means none.

    `workflow_slots` is the number of workflows whose functions it keeps in memory. Without a server, a worker with
    workflows starts a node of its own, which keeps its runs in `data_dir`, by default ./crane-data.

    A function that waits stays in memory in proportion to what its replay would cost, for `max_stay` at most, and while
    the estimated bytes of all such functions are below `stay_memory`. Otherwise it leaves after five seconds.

    `version` names its code, by default CRANE_CODE_VERSION or else a hash of the workflows' source files. An open run
    stays with its version while a worker has that. With `new_runs=False` or CRANE_NEW_RUNS=0 it begins no run.

    `around_step` is a context manager, or a function that returns one. It is entered for each attempt of a step or a
    tool, in the thread or task that runs it.
    """

    _called = "worker"
    """What messages call it."""

    def __init__(
        self,
        server: str | None = None,
        token: str | None = None,
        *,
        name: str | None = None,
        slots: int = 64,
        grace: float = 25,
        proxy: str | None = None,
        workflow_slots: int = _MAX_SLOTS,
        data_dir: str | os.PathLike[str] | None = None,
        version: str | None = None,
        new_runs: bool | None = None,
        max_stay: Duration = "1h",
        stay_memory: int = 256 * 2**20,
        around_step: Around | None = None,
    ) -> None:
        _around.check(around_step)
        if not 1 <= workflow_slots <= _MAX_SLOTS:
            raise ValueError(
                f"invalid workflow_slots {workflow_slots}; use 1 to {_MAX_SLOTS}, and more processes for more"
            )
        if not 1 <= slots <= _MAX_SLOTS:
            raise ValueError(f"invalid slots {slots}; use 1 to {_MAX_SLOTS}, and more processes for more")
        if not _is_amount(stay_memory):
            raise ValueError(f"invalid stay_memory {stay_memory!r}; use a number of bytes, or 0 for none")
        self.server = server
        self.token = token
        self.proxy = proxy
        self.name = name or Path(*sys.argv[:1]).stem.strip("-_") or "python"
        self._is_named = bool(name)
        self.slots = slots
        self.grace = grace
        self.workflow_slots = workflow_slots
        self.max_stay = _stay_seconds(max_stay)
        self.stay_memory = stay_memory
        self.around_step = around_step
        self.data_dir = Path(data_dir).absolute() if data_dir else None
        self.code_version = CodeVersion(version, new_runs)
        self.tools: dict[str, Tool[..., Any]] = {}
        self.workflows: dict[str, Definition] = {}
        self._stops = (Future[None](), Future[None]())
        register(self)

    @property
    def label(self) -> str:
        """What `crane workers` shows: the given name, or else `SCRIPT@HOST:PID`."""
        if self._is_named:
            return self.name
        # Not stored, since a process may fork after it has made its worker. A label has at most 128 bytes.
        script = self.name.encode(errors="replace")[:48].decode(errors="ignore")
        return f"{script}@{socket.gethostname()[:64]}:{os.getpid()}"

    @overload
    def tool(self, function: Callable[P, R], /, **options: "Unpack[ToolOptions]") -> Tool[P, R]: ...

    @overload
    def tool(self, /, **options: "Unpack[ToolOptions]") -> Callable[[Callable[P, R]], Tool[P, R]]: ...

    def tool(self, function: Callable[..., Any] | None = None, /, **options: Any) -> Any:
        """Makes a function a tool. Its type hints are the schema; a function without `async` runs in a thread."""
        if isinstance(function, str):
            raise TypeError(
                f'invalid argument "{function}"; to name a tool, use @{self._called}.tool(name="{function}")'
            )
        known = ToolOptions.__annotations__
        for option in options:
            if option not in known:
                raise TypeError(f'unknown option "{option}"; use {", ".join(known)}')
            if option in ("timeout", "lease"):
                options[option] = duration(options[option])
        name = options.pop("name", None)

        def add(function: Callable[P, R]) -> Tool[P, R]:
            given: Any = function
            if isinstance(function, Tool) and function.is_unbound_method:
                tool = Tool(given.function, name or given.name, {**given.settings, **options})
            else:
                tool = Tool(given, name, options)
            self._add(tool)
            return tool

        return add if function is None else add(function)

    @overload
    def workflow(
        self, function: Callable[Concatenate[flow.Flow, P], R], /, **settings: "Unpack[WorkflowSettings]"
    ) -> Workflow[P, R]: ...

    @overload
    def workflow(
        self, function: Callable[Concatenate[sync_flow.Flow, P], R], /, **settings: "Unpack[WorkflowSettings]"
    ) -> Workflow[P, R]: ...

    @overload
    def workflow(self, function: Callable[P, R], /, **settings: "Unpack[WorkflowSettings]") -> Workflow[P, R]: ...

    @overload
    def workflow(self, /, **settings: "Unpack[WorkflowSettings]") -> Decorator: ...

    def workflow(self, function: Callable[..., Any] | None = None, /, **settings: Any) -> Any:
        """Makes a function a workflow: its calls are recorded, and after a crash it continues behind the last one.

        Its first parameter may be `ctx: crane.Flow`. Without `async` it runs in a thread, with `crane.sync.Flow`.
        """
        if isinstance(function, str):
            raise TypeError(
                f'invalid argument "{function}"; to name a workflow, use @{self._called}.workflow(name="{function}")'
            )
        check(settings, WorkflowSettings, f"@{self._called}.workflow")

        def add(function: Callable[..., Any]) -> Workflow[..., Any]:
            definition = Definition(function, settings)
            self._add(definition)
            return Workflow(self, definition.remote, definition, {})

        return add if function is None else add(function)

    def run(self, *, processes: int = 1) -> None:
        """Serves until SIGTERM or Ctrl-C, each of which calls `stop`. Sets up logging unless the program has.

        With several `processes`, it starts the program again so many times, and replaces those that end. Each runs the
        code before this call, and has all the worker's slots. Raises `Error` if they cannot start.
        """
        if type(processes) is not int or processes < 1:
            raise ValueError(f"invalid processes {processes!r}; use a whole number from 1, such as that of the cores")
        if _is_loop_running():
            raise RuntimeError("worker.run() cannot be called in a running event loop; use `await worker.serve()`")
        if not log.hasHandlers():
            logging.basicConfig(format="%(levelname)s %(name)s: %(message)s")
            log.setLevel(log.level or logging.INFO)
        if processes == 1:
            asyncio.run(self._serve_with_signals())
        elif _child.parent:
            _child.parent.serve(self)
        else:
            try:
                asyncio.run(supervise(self, processes, self._stops))
            finally:
                self._stops = (Future[None](), Future[None]())

    async def serve(self, *, on_ready: Callable[[], object] | None = None) -> None:
        """Serves on the current event loop, until `stop` or cancellation. It leaves signals alone.

        Waits for a server that is unreachable, and calls `on_ready` when plans can name the tools. Raises
        `ApiError` if the server refuses the token or a declaration.
        """
        service = Service(self, stops=self._stops)
        try:
            await service.serve(on_ready)
        finally:
            self._stops = (Future[None](), Future[None]())

    @asynccontextmanager
    async def running(self) -> AsyncGenerator[None, None]:
        """Serves on the current event loop for the time of a block, such as the lifespan of a web application.

        Without a server it uses the embedded node. Runs can be started as soon as the block begins.
        """
        place = await asyncio.to_thread(place_of, self, embeds=True)
        try:
            async with Service(self, place, stops=self._stops).running():
                yield
        finally:
            self._stops = (Future[None](), Future[None]())

    def stop(self) -> None:
        """Takes no more tasks, and releases those that do not end within `grace`. Any thread may call it.

        A second call releases them now.
        """
        if _child.parent and _child.parent.worker is self:
            _child.parent.say("stop")
        else:
            request_stop(self._stops)

    async def _serve_with_signals(self) -> None:
        stop_at_signals(self)
        # Clients that an earlier `run` of a workflow has used are bound to its loop.
        if self.workflows and (loop := used_loop()):
            await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(self.serve(), loop))
        else:
            await self.serve()

    def _add(self, new: Tool[..., Any]) -> None:
        earlier = self._find(new.name)
        # The method of an object takes the place of the one that was decorated in its class.
        is_bound = earlier and earlier.kind == new.kind == "tool" and earlier.function is _unbound(new.function)
        if earlier and not (is_bound or new.made.repeats(earlier.made)):
            raise ValueError(f'duplicate {earlier.kind} "{new.name}"; choose another name with name=')
        register(self)
        others = [one for one in reversed(workers()) if one is not self and one.server == self.server]
        if not earlier:
            # The module has made a new worker, and the one of its last execution may still serve.
            candidates = filter(None, (one._find(new.name) for one in others))
            earlier = next((one for one in candidates if new.made.reloads(one.made)), None)
        for worker in (self, *(one for one in others if earlier and one._find(new.name) is earlier)):
            if isinstance(new, Definition):
                worker.workflows[new.name] = new
                worker.tools.pop(new.name, None)
            else:
                worker.tools[new.name] = new
                worker.workflows.pop(new.name, None)
            if earlier:
                worker.code_version.forget()
            renew(worker)

    def _find(self, name: str) -> Tool[..., Any] | None:
        return self.tools.get(name) or self.workflows.get(name)


def _unbound(function: object) -> object:
    return getattr(function, "__func__", None)


def _is_amount(value: object) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool) and value >= 0


def _stay_seconds(value: Duration) -> float:
    # `seconds` would take a negative duration for 0.
    if isinstance(value, str) or _is_amount(value.total_seconds() if isinstance(value, timedelta) else value):
        with suppress(ValueError):
            return seconds(value)
    raise ValueError(f'invalid max_stay {value!r}; use seconds, a timedelta or a string such as "10m", or 0 for none')


def _is_loop_running() -> bool:
    try:
        return asyncio.get_running_loop().is_running()
    except RuntimeError:
        return False

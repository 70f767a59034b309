"""The worker as its users see it: tools, workflows, start and stop."""

import asyncio
import inspect
import logging
import os
import socket
import sys
import warnings
from collections.abc import AsyncGenerator, Callable, Mapping
from concurrent.futures import Future
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, Concatenate, Literal, ParamSpec, TypedDict, TypeVar, cast, overload

from .._discovery.destination import Destination, destination_of
from .._discovery.workers import register, workers
from .._engine import around
from .._engine.approvals import Approve
from .._engine.around import Around
from .._engine.options import Reconcile, check
from .._serialization.values import Duration, duration, encode, seconds
from .._support.detached import in_thread
from .._workflow import flow, sync_flow
from .._workflow.definition import Definition, WorkflowSettings
from .._workflow.tool import Tool
from . import child
from .code_version import CodeVersion
from .processes import supervise
from .service import Service, renew, request_stop, service_of, stop_at_signals
from .serving import used_loop
from .workflow import Decorator, Workflow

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
    interruptible: bool
    """Whether the tool is stopped, as at its timeout, when a workflow that has called this function cancels the call.
    By default it runs to its end, and an at-most-once tool always does."""
    lease: Duration
    """How long the worker may be silent before its tasks are lost. Default: 15 s; at least 3 s."""
    max_parallel: int
    """Most calls at the same time."""
    rate_limit: int
    """Most calls a second."""
    breaker: Mapping[str, Any]
    """Settings of the circuit breaker, as in the API."""
    approve: bool | Approve
    """The approval that calls wait for, whoever makes them. The node keeps it until a declaration says `False`."""
    reconcile: Reconcile | Literal[False]
    """What settles a call that may have had its effect: a function that looks it up, or "ask" for a person. It implies
    `idempotent=False`. The node keeps it until a declaration says `False`."""


class Worker:
    """Serves tools and workflows. `server` and `token` default to CRANE_SERVER and CRANE_TOKEN at the start.

    `server` may name several nodes, separated by commas. `name` is a label for people, by default `SCRIPT@HOST:PID`.
    `slots` is the number of tasks at the same time, and `grace` the time that running tasks get when the worker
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
        grace: Duration = 25,
        proxy: str | None = None,
        workflow_slots: int = _MAX_SLOTS,
        data_dir: str | os.PathLike[str] | None = None,
        version: str | None = None,
        new_runs: bool | None = None,
        max_stay: Duration = "1h",
        stay_memory: int = 256 * 2**20,
        around_step: Around | None = None,
    ) -> None:
        around.check(around_step)
        if name and not _is_text(name):
            raise ValueError(f"invalid name {name!r}; use a string")
        for setting, url in {"server": server, "proxy": proxy}.items():
            if url and not isinstance(cast(object, url), str):
                raise ValueError(f'invalid {setting} {url!r}; use a URL in a string, such as "http://127.0.0.1:8080"')
        if token and not isinstance(cast(object, token), str):
            raise ValueError(f"invalid token of type {type(token).__name__}; use a string")
        if not _is_amount(stay_memory):
            raise ValueError(f"invalid stay_memory {stay_memory!r}; use a number of bytes, or 0 for none")
        self.server = server
        self.token = token
        self.proxy = proxy
        self.name = name or Path(*sys.argv[:1]).stem.strip("-_") or "python"
        self._is_named = bool(name)
        self.slots = _checked_slots(slots, "slots")
        self.grace = _grace_seconds(grace)
        self.workflow_slots = _checked_slots(workflow_slots, "workflow_slots")
        self.max_stay = _stay_seconds(max_stay)
        self.stay_memory = stay_memory
        self.around_step = around_step
        self.data_dir = Path(data_dir).absolute() if data_dir else None
        self.code_version = CodeVersion(version, new_runs)
        self.tools: dict[str, Tool[..., Any]] = {}
        self.workflows: dict[str, Definition] = {}
        self._aside: dict[tuple[str, object], Tool[..., Any]] = {}
        """What is not served, by name and module: of a module's earlier execution, and of a script's imported copy."""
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
        elif child.parent:
            child.parent.serve(self)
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
        place = await in_thread(destination_of, self, embeds=True)
        try:
            async with Service(self, place, stops=self._stops).running():
                yield
        finally:
            self._stops = (Future[None](), Future[None]())

    def stop(self) -> None:
        """Takes no more tasks, and releases those that do not end within `grace`. Any thread may call it.

        A second call releases them now.
        """
        if child.parent and child.parent.worker is self:
            child.parent.say("stop")
        else:
            request_stop(self._stops)

    async def _serve_with_signals(self) -> None:
        stop_at_signals(self)
        # Clients that an earlier `run` of a workflow has used are bound to its loop.
        if self.workflows and (loop := used_loop()):
            await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(self.serve(), loop))
        else:
            await self.serve()

    def _served_at(self) -> Destination | None:
        ready = service.ready if (service := service_of(self)) else None
        return ready.result() if ready and ready.done() and not ready.exception() else None

    def _add(self, new: Tool[..., Any]) -> None:
        others = [
            one for one in reversed(cast(list[Worker], workers())) if one is not self and one.server == self.server
        ]
        earlier = self._find(new)
        # The method of an object takes the place of the one that was decorated in its class.
        is_bound = earlier and earlier.kind == new.kind == "tool" and earlier.function is _unbound(new.function)
        if earlier and not (is_bound or new.made.repeats(earlier.made)):
            raise ValueError(
                f'duplicate {earlier.kind} "{new.name}"; choose another name with name=, since {_origin(earlier)} has '
                "this one. If you have only renamed that function, restart the program or keep the function's name"
            )
        register(self)
        if new.made.begins_again():
            for worker in (self, *others):
                worker._drop(new.made.module)
        if earlier and not is_bound and earlier.made.is_in_script != new.made.is_in_script:
            # A script that is also imported keeps its own definitions, until that copy is executed again.
            copy = earlier if new.made.is_in_script else new
            if self._aside.setdefault((copy.name, copy.made.module), copy) is new:
                return
        if not earlier:
            # The module has made a new worker, and the one of its last execution may still serve.
            candidates = filter(None, (one._find(new) for one in others))
            earlier = next((one for one in candidates if new.made.reloads(one.made)), None)
        for worker in (self, *(one for one in others if earlier and one._find(new) is earlier)):
            if earlier:
                worker.code_version.forget()
            worker._put(new)

    def _find(self, new: Tool[..., Any]) -> Tool[..., Any] | None:
        """The definition that has its name, or that had it in the same module."""
        name = new.name
        return self.tools.get(name) or self.workflows.get(name) or self._aside.get((name, new.made.module))

    def _put(self, new: Tool[..., Any]) -> None:
        if isinstance(new, Definition):
            self.workflows[new.name] = new
            self.tools.pop(new.name, None)
        else:
            self.tools[new.name] = new
            self.workflows.pop(new.name, None)
        renew(self)

    def _drop(self, module: object) -> None:
        """Serves no more of a module than its next execution defines, as after a restart."""
        for served in (self.tools, self.workflows):
            for name in [name for name, one in served.items() if one.made.module == module]:
                self._aside[name, module] = served.pop(name)
                self.code_version.forget()
                renew(self)


def _origin(tool: Tool[..., Any]) -> str:
    function = inspect.unwrap(tool.function)
    code = getattr(function, "__code__", None)
    return f"{function.__name__} at {code.co_filename}:{code.co_firstlineno}" if code else repr(function)


def _checked_slots(value: Any, name: str) -> int:
    if not (hasattr(value, "__float__") and 1 <= value <= _MAX_SLOTS and value == int(value)):
        raise ValueError(f"invalid {name} {value!r}; use 1 to {_MAX_SLOTS}, and more processes for more")
    return int(value)


def _grace_seconds(value: Any) -> float:
    if hasattr(value, "__float__") and not isinstance(value, str):
        # Earlier releases have accepted that.
        if value < 0:
            warnings.warn(f"grace is {value}, so running steps get no time to finish; use 0 or more", stacklevel=3)
        return max(0.0, float(value))
    with suppress(TypeError, ValueError):
        return seconds(value)
    raise ValueError(f'invalid grace {value!r}; use seconds, a timedelta or a string such as "10s"')


def _is_text(value: object) -> bool:
    """Whether it is a string in JSON, as a path or a UUID is."""
    with suppress(TypeError, ValueError):
        return encode(value).startswith(b'"')
    return False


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

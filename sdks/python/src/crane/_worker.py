"""The worker as its users see it: tools, start and stop."""

import asyncio
import json
import logging
import os
import signal
import socket
import sys
import threading
import uuid
from collections.abc import Callable, Mapping
from concurrent.futures import Future, InvalidStateError
from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, ParamSpec, TypedDict, TypeVar, overload

from ._errors import Error
from ._http import endpoints, path
from ._isolation import isolated
from ._ledger import Ledger
from ._nodes import Nodes
from ._runner import Runner
from ._threads import Threads
from ._tool import Tool
from ._values import Duration, duration, encode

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
    """Serves functions as tools. `server` and `token` default to CRANE_SERVER and CRANE_TOKEN at the start.

    `server` may name several nodes, separated by commas. `name` is a label for people, by default `SCRIPT@HOST:PID`.
    `slots` is the number of tasks at the same time, and `grace` the seconds that running tasks get when the worker
    stops. `proxy` is the URL of an HTTP proxy, by default CRANE_PROXY; "" means none.
    """

    def __init__(
        self,
        server: str | None = None,
        token: str | None = None,
        *,
        name: str | None = None,
        slots: int = 64,
        grace: float = 25,
        proxy: str | None = None,
    ) -> None:
        if not 1 <= slots <= _MAX_SLOTS:
            raise ValueError(f"invalid slots {slots}; use 1 to {_MAX_SLOTS}, and more processes for more")
        self.server = server
        self.token = token
        self.proxy = proxy
        self.name = name or Path(sys.argv[0]).stem.strip("-_") or "python"
        self._is_named = bool(name)
        self.slots = slots
        self.grace = grace
        self.tools: dict[str, Tool[..., Any]] = {}
        self._stops = (Future[None](), Future[None]())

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
            raise TypeError(f'invalid argument "{function}"; to name a tool, use @worker.tool(name="{function}")')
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
            earlier = self.tools.get(tool.name)
            # The method of an object takes the place of the one that was decorated in its class.
            if earlier and earlier.function is not getattr(tool.function, "__func__", None):
                raise ValueError(f'duplicate tool "{tool.name}"; choose another name with name=')
            self.tools[tool.name] = tool
            return tool

        return add if function is None else add(function)

    def run(self) -> None:
        """Serves until SIGTERM or Ctrl-C, each of which calls `stop`. Sets up logging unless the program has."""
        if _is_loop_running():
            raise RuntimeError("worker.run() cannot be called in a running event loop; use `await worker.serve()`")
        if not log.hasHandlers():
            logging.basicConfig(format="%(levelname)s %(name)s: %(message)s")
            log.setLevel(log.level or logging.INFO)
        asyncio.run(self._serve_with_signals())

    async def serve(self, *, on_ready: Callable[[], object] | None = None) -> None:
        """Serves on the current event loop, until `stop` or cancellation. It leaves signals alone.

        Waits for a server that is unreachable, and calls `on_ready` when plans can name the tools. Raises
        `ApiError` if the server refuses the token or a declaration.
        """
        if not self.tools:
            raise ValueError("missing tools; decorate a function with @worker.tool before the worker starts")
        nodes = Nodes(endpoints(self.server, self.token, self.proxy))
        stop, hurry = map(asyncio.wrap_future, self._stops)
        try:
            with isolated(), closing(Threads()) as threads:
                tools = await threads.run(lambda: self._declare(nodes, stop.done))
                if stop.done():
                    return
                log.info("serving %s for %s", ", ".join(self.tools), nodes.current.url)
                if on_ready:
                    on_ready()
                ledger = Ledger({"worker": self.label, "session": uuid.uuid4().hex, "tools": tools}, self.slots)
                await Runner(self.tools, nodes, ledger, threads).serve(stop, hurry, self.grace)
        finally:
            stop.cancel()
            hurry.cancel()
            self._stops = (Future[None](), Future[None]())

    def stop(self) -> None:
        """Takes no more tasks, and releases those that do not end within `grace`. Any thread may call it.

        A second call releases them now.
        """
        for request in self._stops:
            with suppress(InvalidStateError):
                request.set_result(None)
                return

    async def _serve_with_signals(self) -> None:
        is_main = threading.current_thread() is threading.main_thread()
        for number in (signal.SIGTERM, signal.SIGINT) if is_main else ():
            # On Windows, Ctrl-C cancels `serve` instead.
            with suppress(NotImplementedError):
                asyncio.get_running_loop().add_signal_handler(number, self.stop)
        await self.serve()

    def _declare(self, nodes: Nodes, is_stopped: Callable[[], bool]) -> list[dict[str, str]]:
        declared: list[dict[str, str]] = []
        try:
            for name, tool in self.tools.items():
                response = nodes.request("PUT", path("tools", name), encode(tool.declaration), is_stopped, timeout=10)
                declared.append({"name": name, "schema": json.loads(response)["schema"]})
        except Error:
            if not is_stopped():
                raise
        return declared


def _is_loop_running() -> bool:
    try:
        return asyncio.get_running_loop().is_running()
    except RuntimeError:
        return False

"""Executes a worker's look-ups. The tools that hang are often those whose calls are in doubt, and a step in doubt may
block the event loop. So look-ups have a session, slots and threads of their own, and only async ones need the loop.
"""

import asyncio
import functools
import inspect
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any

from pydantic_core import from_json

from .._compat import look_up_tool, looked_up_name
from .._engine import around
from .._engine.around import Around
from .._errors import Error
from .._http.endpoint import path
from .._http.nodes import Nodes
from .._http.transfers import tool_task
from .._protocol import verdicts
from .._protocol.ledger import INLINE_BYTES, Ledger, success
from .._protocol.session import Session
from .._protocol.tool_context import Context, is_in_tool, running_context
from .._support.detached import detached
from .._support.thread_pool import ThreadPool
from .._workflow import look_ups
from .._workflow.tool import Tool
from . import changed_results


@dataclass(slots=True)
class _Look:
    task: dict[str, Any]
    context: Context
    awaited: Future[object] | None = None


class LookUpRunner:
    """Made on the worker's loop. It sends nothing until one of `served`, or any step, has a look-up."""

    def __init__(
        self,
        served: Mapping[str, Tool[..., Any]],
        nodes: Nodes,
        ledger: Ledger,
        threads: ThreadPool,
        around_step: Callable[[], Around | None],
        fail: Callable[[Exception], None],
    ) -> None:
        self._served = served
        self._nodes = nodes
        self._ledger = ledger
        self._threads = threads
        self._around = around_step
        self._fail = fail
        self._loop = asyncio.get_running_loop()
        self._session = Session(nodes, ledger, self)
        self._looks: dict[str, _Look] = {}
        self._lock = threading.Lock()
        self.has_session = False

    def start(self) -> None:
        """Announces the look-ups, also those of steps that are defined later."""
        look_ups.listeners.append(self._announce)
        self._announce()

    def add(self, tool: Tool[..., Any]) -> None:
        """Also serves the look-up of this tool."""
        self._served = {**self._served, tool.name: tool}
        self._announce()

    def drain(self) -> None:
        """Takes no more tasks."""
        with self._lock:
            if self._announce in look_ups.listeners:
                look_ups.listeners.remove(self._announce)
        self._session.drain()

    def close(self, timeout: float) -> None:
        """Leaves the running looks to other workers, since they change nothing. It blocks."""
        for task in list(self._looks):
            self._stop(task, "shutdown")
        self._session.close(timeout)

    def receive(
        self, tasks: list[dict[str, Any]], stops: list[dict[str, str]], news: list[str], asked_at: float
    ) -> None:
        """Starts and stops looks. The node times them."""
        for task in tasks:
            look = self._looks[task["task"]] = _Look(task, Context.of(task))
            self._threads.submit(detached, self._run, look)
        for stop in stops:
            self._stop(stop["task"], stop["reason"])

    def proceed(self) -> None:
        """Nothing waits for the event loop."""

    def fail(self, error: Exception) -> None:
        """Ends the worker."""
        self._fail(error)

    def _announce(self) -> None:
        served = self._served.items()
        names = [
            look_up_tool(name) for name, one in served if (one.look_up if one.kind == "tool" else look_ups.of_steps)
        ]
        with self._lock:
            if names and self._announce in look_ups.listeners:
                self._ledger.identity = self._ledger.identity | {"tools": names}
                (self._session.report if self.has_session else self._session.start)()
                self.has_session = True

    def _stop(self, task: str, reason: str) -> None:
        if look := self._looks.get(task):
            look.context.cancel(reason)
            if look.awaited:
                look.awaited.cancel()

    def _run(self, look: _Look) -> None:
        id, context, result = look.task["task"], look.context, None
        is_in_tool.set(True)
        running_context.set(context)
        tool_task.set((self._nodes, id))
        try:
            if len(output := self._verdict(look)) <= INLINE_BYTES:
                result = success(id, output)
            elif not context.cancelled:
                self._transfer(look, "PUT", "output", output)
                self._session.forget(id)
        except BaseException as error:
            # Even `NoEffect` and `Permanent` speak of the look-up's own request here, and not of the call.
            problem = verdicts.describe(error)
            result = success(id, look_ups.unclear(f"the look-up has failed: {problem}"))
            if not context.cancelled:
                message = "the `reconcile` function of step %s in run %s failed: %s; if this repeats, fix that function"
                context.logger.warning(message, context.step, context.run_id, problem)
        del self._looks[id]
        self._session.finish(id, None if context.cancelled else result, lambda _: None)

    def _verdict(self, look: _Look) -> bytes:
        task, context = look.task, look.context
        asked = task["input"] if "input" in task else from_json(self._transfer(look, "GET", "input"))
        served = self._served[looked_up_name(task)]
        if "step" in asked and (look_up := look_ups.of_step(asked["step"], served.made)):
            arguments = look_up.arguments(asked["input"])
        elif "step" not in asked and (look_up := served.look_up):
            arguments = served.arguments(asked["input"], context)
        else:
            raise Error(f'this worker has none for "{asked.get("step", served.name)}"; import its module at the start')
        invoke = functools.partial(look_up.invoke, arguments, context)
        verdict = functools.partial(look_up.verdict, warn=functools.partial(changed_results.report, self._nodes, task))

        def in_thread() -> bytes:
            value = invoke()
            return verdict(self._on_loop(look, None, lambda: value) if inspect.isawaitable(value) else value)

        if look_up.is_async:
            return verdict(self._on_loop(look, self._around(), invoke))
        return around.call(self._around(), in_thread)

    def _on_loop(self, look: _Look, manager: Around | None, begin: Callable[[], Any]) -> object:
        async def call() -> object:
            try:
                return await around.call_async(manager, begin)
            except SystemExit as error:
                raise Error("it has called sys.exit") from error

        look.awaited = asyncio.run_coroutine_threadsafe(call(), self._loop)
        if look.context.cancelled:
            look.awaited.cancel()
        return look.awaited.result()

    def _transfer(self, look: _Look, method: str, part: str, body: bytes = b"") -> bytes:
        return self._nodes.request(method, path("work", look.task["task"], part), body, lambda: look.context.cancelled)

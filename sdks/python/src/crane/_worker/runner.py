"""Executes a session's tasks: async tools on the event loop, others in threads."""

import asyncio
import functools
import inspect
import logging
import math
import time
from collections import ChainMap
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from types import TracebackType
from typing import Any, cast

from pydantic_core import from_json

from .._client.starter import calling_tool
from .._compat import accepts_referenced
from .._engine import around, recorded_errors
from .._engine.around import Around
from .._engine.host import Host, Hosting
from .._errors import Error
from .._http.caller import Caller, tool_caller
from .._http.endpoint import path
from .._http.nodes import Nodes
from .._http.transfers import tool_task
from .._protocol import replay_worker, verdicts
from .._protocol.late_results import Completed, LateResults
from .._protocol.ledger import INLINE_BYTES, Ledger, invalid_output, success
from .._protocol.session import Session
from .._protocol.text_sender import Text, TextSender
from .._protocol.tool_context import Context, is_in_tool, running_context
from .._protocol.traces import log_member, trace
from .._serialization import losses
from .._serialization.outputs import Unwritable
from .._support import frames
from .._support.thread_pool import ThreadPool
from .._workflow.tool import Tool
from . import changed_results, validated
from .look_up_runner import LookUpRunner

log = logging.getLogger("crane")

_CLEANUP_SECONDS = 1
_SETTLING_SECONDS = 0.1


@dataclass(slots=True)
class _Job:
    id: str
    task: dict[str, Any]
    context: Context
    # When the question was sent that has brought it, on the clock of the lease.
    asked_at: float
    # Set only while an async tool runs. A thread cannot be interrupted, and keeps its slot until it returns.
    interruptible: asyncio.Task[Any] | None = None
    # Whether the function has returned. It has had its effect then, whatever becomes of its output.
    has_succeeded: bool = False
    text: Text | None = None
    timer: asyncio.TimerHandle | None = None
    # Both are on the monotonic clock. What follows the function's end, such as an outage, does not count.
    deadline: float = math.inf
    ended_at: float = math.inf
    # Whether the node is judging the validated input. The time of the call stands still meanwhile.
    is_asking: bool = False


@dataclass(slots=True)
class _Written:
    """An output as JSON."""

    data: bytes
    # How it differs from what the tool has returned.
    change: str | None


class _Lapsed(Exception):
    """The lease of a task may have run out before its tool began."""


class Runner:
    """Runs the tasks of one session. The session calls `receive` and `fail` from any thread."""

    def __init__(
        self,
        tools: ChainMap[str, Tool[..., Any]],
        nodes: Nodes,
        ledger: Ledger,
        threads: ThreadPool,
        hosting: Hosting | None,
        around_step: Callable[[], Around | None],
    ) -> None:
        self.ledger = ledger
        self.lease = ledger.lease
        self.look_ups: LookUpRunner | None = None
        """Set before `serve`, unless this is a replay worker."""
        self._tools = tools.new_child()
        self._around = around_step
        self._nodes = nodes
        self._threads = threads
        self._loop = asyncio.get_running_loop()
        self._session = Session(nodes, ledger, self)
        # Requests that cross each other can bring more tasks than there are slots.
        self._slots = asyncio.Semaphore(ledger.slots)
        self._jobs: dict[str, _Job] = {}
        self._running: dict[str, asyncio.Task[None]] = {}
        self._is_closing = False
        self._failure: asyncio.Future[Exception] = self._loop.create_future()
        self._retired: asyncio.Future[None] = self._loop.create_future()
        session = str(ledger.identity["session"])
        self._texts = TextSender(nodes, session)
        self.late = LateResults(nodes, self._session.forget)
        self._host = Host(hosting, nodes, session, self, self._texts, threads) if hosting else None
        if self._host:
            ledger.working = self._host.overdue.tasks
            ledger.going_on = self._host.overdue.going_on

    async def serve(
        self, stop: asyncio.Future[None], hurry: asyncio.Future[None], grace: float, is_quiet: bool
    ) -> None:
        """Runs tasks until `stop`. Running ones then get `grace` seconds, or the time until `hurry`."""
        self._session.start()
        if self.look_ups:
            self.look_ups.start()
        deadline = 0.0
        try:
            await _first([stop, self._retired, self._failure], None)
            self._drain()
            functions = [asyncio.wrap_future(self._host.drain())] if self._host else []

            def unfinished() -> list[asyncio.Future[None]]:
                return [*self._running.values(), *(one for one in functions if not one.done())]

            while unfinished() and not (stop.done() or self._failure.done()):
                await _first([*unfinished(), stop, self._failure], None)
            while not ((self._session.is_settled and self.late.is_settled) or stop.done() or self._failure.done()):
                await _first([stop, self._failure], _SETTLING_SECONDS)
            deadline = self._loop.time() + grace
            if (
                stop.done()
                and not (is_quiet or self._failure.done())
                and (self._running or (self._host and self._host.executions))
            ):
                log.info("waiting up to %gs for running tasks; press Ctrl-C again to stop now", grace)
            while unfinished() and self._loop.time() < deadline and not (hurry.done() or self._failure.done()):
                await _first([*unfinished(), hurry, self._failure], deadline - self._loop.time())
        finally:
            await self._close(0 if hurry.done() else deadline)
        if self._failure.done():
            raise self._failure.result()

    def add(self, tool: Tool[..., Any], schema: str) -> None:
        """Also takes the tasks of a tool that was declared after the session began. Any thread may call it."""
        self._tools[tool.name] = tool
        others = [one for one in cast(Any, self.ledger.identity["tools"]) if one["name"] != tool.name]
        self.ledger.identity = self.ledger.identity | {"tools": [*others, {"name": tool.name, "schema": schema}]}
        self.report()
        if self.look_ups:
            self.look_ups.add(tool)

    def retire(self) -> None:
        """Takes no more tasks, and ends after the running ones, however long those take."""
        if not self._retired.done():
            self._retired.set_result(None)

    def receive(
        self, tasks: list[dict[str, Any]], stops: list[dict[str, str]], news: list[str], asked_at: float
    ) -> None:
        """Starts and stops tasks. Workflows get theirs without the event loop, which one of their steps may block."""
        if tasks and replay_worker.is_active() and (error := replay_worker.stray_task(tasks)):
            self.fail(error)
            return
        if self._host:
            self._host.receive([task for task in tasks if "workflow" in task], stops, news)
            tasks = [task for task in tasks if "workflow" not in task]
        if tasks or stops:
            self._loop.call_soon_threadsafe(self._apply, tasks, stops, time.monotonic(), asked_at)

    def proceed(self) -> None:
        """Starts the functions that `receive` has got on the event loop."""
        if self._host:
            self._host.proceed()

    def dismiss(self, ended: list[str], released: list[str]) -> None:
        """Frees the slots of functions."""
        self._session.dismiss(ended, released)

    def report_progress(self, task: str, step: str, attempt: int, data: object) -> None:
        """Replaces the progress that waits to be sent for a step of a function."""
        self._session.progress(task, data, (step, attempt))

    def report(self) -> None:
        """Tells the node now which tasks are held."""
        self._session.report()

    def is_at_rest(self) -> bool:
        """Whether no tool runs, and all functions have returned. Any thread may ask."""
        attempts = [execution.attempt for execution in list(self._host.executions.values())] if self._host else []
        return not self.ledger.running and all(one.root.is_closed and not one.calls.bodies for one in attempts)

    def has_effect_under_way(self) -> bool:
        """Whether a call runs that must not be repeated. Any thread may ask."""
        is_calling = any(_is_once(self._tools.get(job.task["tool"])) for job in list(self._jobs.values()))
        return is_calling or bool(self._host and self._host.has_effect_under_way())

    def fail(self, error: Exception) -> None:
        """Makes `serve` raise the error."""
        with suppress(RuntimeError):
            self._loop.call_soon_threadsafe(lambda: self._failure.done() or self._failure.set_result(error))

    def _drain(self) -> None:
        self._session.drain()
        if self.look_ups:
            self.look_ups.drain()

    async def _close(self, deadline: float) -> None:
        self._is_closing = True
        self._drain()
        self._texts.close()
        if self._host:
            self._host.close()
        for job in self._jobs.values():
            _cancel(job, "shutdown")
        if self._running:
            await asyncio.wait(self._running.values(), timeout=_CLEANUP_SECONDS)
        timeout = max(deadline - self._loop.time(), _CLEANUP_SECONDS)
        if self._host:
            await self._threads.run(functools.partial(self._host.sender.skipped.close, _CLEANUP_SECONDS))
        await self._threads.run(lambda: self._session.close(timeout))
        # The node keeps a result only once its task is released.
        await self._threads.run(lambda: self.late.close(max(deadline - self._loop.time(), _CLEANUP_SECONDS)))
        if self.look_ups and self.look_ups.has_session:
            await self._threads.run(functools.partial(self.look_ups.close, _CLEANUP_SECONDS))
        self._nodes.close()

    def _apply(
        self, tasks: list[dict[str, Any]], stops: list[dict[str, str]], received: float, asked_at: float
    ) -> None:
        if self._is_closing:
            return
        delay = time.monotonic() - received
        if delay > 1:
            log.warning(
                "the event loop was blocked for %.1fs; remove `async` from tools that make blocking calls", delay
            )
        for task in tasks:
            context = Context.of(task)
            context.deadline -= delay
            context.on_progress = functools.partial(self._session.progress, task["task"])
            context.on_text = functools.partial(self._add_text, task["task"])
            if accepts_referenced(task):
                context.on_reference = functools.partial(self._session.note_reference, task["task"])
            job = self._jobs[task["task"]] = _Job(task["task"], task, context, asked_at)
            self._running[job.id] = self._loop.create_task(self._run(job, received))
        for stop in stops:
            if job := self._jobs.get(stop["task"]):
                _cancel(job, stop["reason"])

    async def _run(self, job: _Job, received: float) -> None:
        result = None
        is_in_tool.set(True)
        tool_task.set((self._nodes, job.id))
        running_context.set(job.context)
        calling_tool.set(job.task)
        tool_caller.set(
            Caller(self._nodes, lambda: job.context.cancelled or job.ended_at < math.inf, run_id=job.context.run_id)
        )
        try:
            if "input" not in job.task:
                job.task["input"] = from_json(await self._transfer(job, "GET", "input"))
                received, job.context.deadline = time.monotonic(), time.time() + job.task["timeout_ms"] / 1000
            job.deadline = received + job.task["timeout_ms"] / 1000
            self._watch(job)
            async with self._slots:
                result = await self._execute(job)
        except (KeyboardInterrupt, GeneratorExit):
            raise
        except (validated.Returned, _Lapsed):
            # The next question omits the task. It comes again if the node still counts on this worker for it.
            if not job.context.cancelled:
                self._session.forget(job.id)
        except BaseException as error:
            if not job.context.cancelled:
                result = _failure(job, error, self._tools.get(job.task["tool"]))
            elif isinstance(error, Exception) and job.ended_at < math.inf:
                self._keep_late(job, verdicts.describe(error))
        finally:
            if job.timer:
                job.timer.cancel()
            del self._jobs[job.id], self._running[job.id]
            self._session.finish(job.id, result, functools.partial(self._log_late, job))

    async def _execute(self, job: _Job) -> bytes | None:
        tool, context = self._tools[job.task["tool"]], job.context
        if context.cancelled:
            return None
        try:
            value = await self._call(job, tool, job.task["input"])
        finally:
            job.interruptible, job.ended_at = None, min(job.ended_at, time.monotonic())
            self._watch(job)
            if job.text and (sent := job.text.sent) and not context.cancelled:
                await asyncio.wrap_future(sent)
        written = value if isinstance(value, _Written) else _write(job, tool, value)
        if written.change and not context.cancelled:
            await self._threads.run(functools.partial(changed_results.report, self._nodes, job.task, written.change))
        output = written.data
        # A cancelled tool may return half of its work, which must not count.
        if context.cancelled:
            return self._keep_late(job, output)
        if len(output) <= INLINE_BYTES:
            return success(job.id, output, log_member(job.task, context.logged))
        try:
            response = from_json(await self._transfer(job, "PUT", "output", output))
        except Error as error:
            if context.cancelled:
                return self._keep_late(job, output)
            return invalid_output(job.task, f"cannot send its {len(output)} bytes: {error}")
        for refused in response["refused"]:
            self._log_late(job, refused["reason"])
        self._session.forget(job.id)
        return None

    async def _call(self, job: _Job, tool: Tool[..., Any], input: object) -> object:
        """Runs the function to its end. What can block stays off the event loop, such as a generator in an output."""

        def finish(value: object) -> object:
            if inspect.isawaitable(value) or isinstance(value, AsyncIterator):
                return cast(object, value)
            job.has_succeeded = not (tool.is_generator and isinstance(value, Iterator))
            if isinstance(value, Iterator):
                value = _collect(cast(Iterator[object], value), job.context)
            job.has_succeeded = True
            return _write(job, tool, value)

        def call_in_thread() -> object:
            try:
                self._check_lease(job)
                value = around.call(self._around(), lambda: finish(invoke()))
            except BaseException:
                job.ended_at = time.monotonic()
                raise
            # The loop may be blocked, and learn of the end only after the deadline.
            if isinstance(value, _Written):
                job.ended_at = time.monotonic()
            return value

        async def await_end(begin: Callable[[], object]) -> object:
            value = begin()
            job.interruptible = asyncio.current_task()
            if inspect.isawaitable(value):
                value = await value
            if isinstance(value, AsyncIterator):
                job.has_succeeded = not tool.is_generator
                value = [item async for item in cast(AsyncIterator[object], value)]
            job.interruptible = None
            job.has_succeeded = True
            return cast(object, value)

        def invoke() -> object:
            if not reads:
                return tool.invoke(input, job.context)
            arguments = tool.arguments(input, job.context)
            if (changed := validated.changed(input, arguments, reads, tool.core_schema)) is not None:
                self._clear(job, changed)
            return tool.invoke_with(arguments, job.context)

        async def invoke_async() -> object:
            if not reads:
                return await await_end(invoke)
            arguments = tool.arguments(input, job.context)
            if (changed := validated.changed(input, arguments, reads, tool.core_schema)) is not None:
                await self._threads.run(functools.partial(self._clear, job, changed))
            return await await_end(functools.partial(tool.invoke_with, arguments, job.context))

        reads = validated.reads(job.task, tool.declaration)
        if tool.is_async:
            self._check_lease(job)
            value = await around.call_async(self._around(), invoke_async)
        else:
            returned = await self._threads.run(call_in_thread)
            value = await await_end(lambda: returned)
        if isinstance(value, Iterator):
            return await self._threads.run(functools.partial(finish, cast(object, value)))
        return value

    def _clear(self, job: _Job, changed: object) -> None:
        """Blocks until the node lets the tool run. An outage must not time out a call that has not begun."""
        began, job.is_asking = time.monotonic(), True
        try:
            validated.clear(self._nodes, job.task, changed, lambda: job.context.cancelled)
        finally:
            waited = time.monotonic() - began
            job.deadline, job.context.deadline = job.deadline + waited, job.context.deadline + waited
            job.is_asking = False
        self._check_lease(job)

    def _check_lease(self, job: _Job) -> None:
        """Any task is checked, since a plan or an undo can make the call of any tool at most once."""
        if not self.lease.covers(job.asked_at):
            raise _Lapsed

    def _add_text(self, task: str, piece: str) -> None:
        """Any thread may call it."""
        job = self._jobs.get(task)
        if job and not job.context.cancelled and "text" in job.task.get("accepts", ()):
            job.text = job.text or Text(task, None)
            self._texts.add(job.text, piece)

    async def _transfer(self, job: _Job, method: str, part: str, body: bytes = b"") -> bytes:
        target = path("work", job.id, part)
        return await self._threads.run(lambda: self._nodes.request(method, target, body, lambda: job.context.cancelled))

    def _completed(self, job: _Job) -> Completed:
        return Completed(job.id, job.context.run_id, job.context.step, _is_once(self._tools.get(job.task["tool"])))

    def _keep_late(self, job: _Job, outcome: bytes | str) -> None:
        self._log_late(job, job.context.cancel_reason)
        # An undo of the call begins when the task is no longer named, and needs the output.
        let_go = self._session.keep_naming(job.id) if isinstance(outcome, bytes) else None
        if not self.late.keep(self._completed(job), outcome, let_go) and let_go:
            let_go()

    def _log_late(self, job: _Job, reason: str | None) -> None:
        """Logs how a call has ended whose result the run does not record. Any thread may call it."""
        if reason is None:
            return self._completed(job).log_unkept("the worker stopped before a node acknowledged it")
        tool = self._tools.get(job.task["tool"])
        log.log(
            logging.WARNING if _is_once(tool) else logging.INFO,
            "the call of %s in step %s of run %s %s, but its result no longer counts: %s; "
            "run `crane runs show %s` to see what became of the step",
            job.task["tool"],
            job.context.step,
            job.context.run_id,
            "succeeded" if job.has_succeeded else "failed",
            "the attempt timed out, or was cancelled or replaced" if reason == "stale" else reason,
            job.context.run_id,
        )

    def _watch(self, job: _Job) -> None:
        """Times a call out if that is due, and otherwise looks again at its deadline."""
        if job.context.cancelled or job.ended_at <= job.deadline:
            return
        if (left := _SETTLING_SECONDS if job.is_asking else job.deadline - time.monotonic()) > 0:
            job.timer = self._loop.call_later(left, self._watch, job)
            return
        _cancel(job, "timeout")
        # The server decides what a timeout means for the step, so the task is held until it has done so.
        self.late.time_out(job.id)


async def _first(futures: list[asyncio.Future[Any]], timeout: float | None) -> None:
    await asyncio.wait(futures, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)


def _cancel(job: _Job, reason: str) -> None:
    job.context.cancel(reason)
    if job.interruptible:
        job.interruptible.cancel()
        job.interruptible = None


def _collect(items: Iterator[object], context: Context) -> list[object]:
    collected: list[object] = []
    for item in items:
        if context.cancelled:
            raise asyncio.CancelledError
        collected.append(item)
    return collected


def _write(job: _Job, tool: Tool[..., Any], value: object) -> _Written:
    fitted = tool.output.fitted(value)
    data = tool.output.write(fitted)
    losses.remember(job.context.run_id, tool.output, fitted, data)
    return _Written(data, changed_results.of_tool(tool, job.task, value, data))


def _is_once(tool: Tool[..., Any] | None) -> bool:
    return tool is not None and tool.declaration.get("idempotent") is False


def _failure(job: _Job, error: BaseException, tool: Tool[..., Any] | None) -> bytes:
    if isinstance(error, Unwritable):
        return invalid_output(job.task, str(error))
    traced = trace(job.task, recorded_errors.formatted(error), job.context.logged)
    if not verdicts.is_deliberate(error):
        details = (type(error), error, _tool_traceback(error))
        job.context.logger.warning("step %s of run %s failed", job.context.step, job.context.run_id, exc_info=details)
    if job.has_succeeded:
        return invalid_output(job.task, verdicts.describe(error))
    recorded = recorded_errors.details(error) if "called_by" in job.task else {}
    reconciles = bool(tool and tool.settings.get("reconcile"))
    return verdicts.report(job.task, error, _is_once(tool), reconciles, **recorded, **traced)


def _tool_traceback(error: BaseException) -> TracebackType | None:
    """Skips the SDK's frames that lead to the tool. An error of the SDK itself keeps all of them."""
    entry = error.__traceback__
    while entry and frames.is_sdk(entry.tb_frame):
        entry = entry.tb_next
    return entry or error.__traceback__

"""The workflows of one session: it starts and stops their functions, and connects them to the loop and to threads."""

import asyncio
import contextvars
import logging
import threading
import time
from collections import ChainMap
from collections.abc import Callable, Hashable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Protocol

from .._http.nodes import Nodes
from .._protocol.late_results import Completed, LateResults
from .._protocol.lease import Lease
from .._protocol.text_sender import TextSender
from .._serialization.outputs import Output
from .._support import greenlets, protocols
from .._support.detached import start_thread
from .._support.thread_pool import ThreadPool
from . import bodies, stays, timers, upkeep
from .around import Around
from .attempt import Attempt
from .call import Call
from .entry_sender import EntrySender
from .execution import Execution
from .idle import watchers
from .overdue import Overdue
from .recorded_outputs import Returns
from .scope import Scope, hosts, running_loop
from .stays import Limits
from .warnings import Shown

log = logging.getLogger("crane")

_TICK_SECONDS = 0.025
_MOST_UNRECORDED = 1000

_Deferred = list[tuple[Callable[..., object], tuple[Any, ...]]]


class Owner(Protocol):
    """The session that holds the tasks. It is never called under the host's lock."""

    late: LateResults
    lease: Lease

    def dismiss(self, ended: list[str], released: list[str]) -> None:
        """Frees the slots of functions. The released ones are offered to other workers."""

    def report(self) -> None:
        """Tells the node now which tasks are held."""

    def report_progress(self, task: str, step: str, attempt: int, data: object) -> None:
        """Replaces the progress that waits to be sent for a step of a function."""

    def fail(self, error: Exception) -> None:
        """Ends the worker."""


class Definition(Protocol):
    """A workflow, as far as the engine knows it."""

    name: str
    declaration: dict[str, Any]
    is_async: bool
    is_strict: bool
    has_thread: bool
    match: str
    quiet: Sequence[str]
    output: Output
    returns: Returns

    def enter(self, attempt: Attempt) -> Any:
        """Calls the function with the input of the attempt's task."""


@dataclass(frozen=True)
class Hosting:
    """How a session serves workflows."""

    workflows: ChainMap[str, Any]
    """Each `Definition`: first the worker's present ones, then those with which the session has begun."""
    slots: int
    replays: bool = False
    """Whether each function starts over after each of its calls, for tests."""
    on_failure: Callable[[str, str, BaseException], bool] | None = None
    """Gets the run, the address and the error of a failed function. Returns true if it shows the error to the user."""
    shown: Shown = field(default_factory=Shown)
    stays: Limits = field(default_factory=Limits)
    around_step: Callable[[], Around | None] = lambda: None
    """Returns the worker's present setting."""
    burst: Callable[[], Future[None] | None] = lambda: None
    """In tests, returns what the turns of threads have to wait for before they begin."""
    serve_step: Callable[[Any, Attempt], None] = lambda _step, _attempt: None
    """Has a step served as a tool, before a call names it as its undo or gives it to an agent."""


class Host:
    """Made on the worker's loop. Methods that do not take the lock expect their caller to hold it."""

    def __init__(
        self, hosting: Hosting, nodes: Nodes, session: str, owner: Owner, texts: TextSender, pool: ThreadPool
    ) -> None:
        self.hosting = hosting
        self.replays = hosting.replays
        self.nodes = nodes
        self.texts = texts
        self.fail = owner.fail
        self.late = owner.late
        self.loop = asyncio.get_running_loop()
        self.idle = watchers[self.loop]
        self.lock = threading.Lock()
        self.sender = EntrySender(self, nodes, session)
        self.pool = pool
        self.executions: dict[str, Execution] = {}
        self.overdue = Overdue()
        self.blocking: Call | None = None
        """The call that the loop's thread is blocked in."""
        self.is_draining = False
        self._drained = Future[None]()
        self._owner = owner
        self._deferred: _Deferred = []
        self._is_batching = self._is_scheduled = self._is_closed = self._has_let_go = False
        self._ended: list[str] = []
        self._released: list[str] = []
        self._unrecorded: set[tuple[str, str]] = set()
        self._has_work = threading.Condition(self.lock)
        self._nowhere = contextvars.Context()
        hosts.add(self)
        start_thread("crane-clock", self._keep_time)

    @property
    def lease(self) -> Lease:
        """The lease of the session. Any thread may ask it."""
        return self._owner.lease

    def receive(self, tasks: list[dict[str, Any]], stops: list[dict[str, str]], news: list[str]) -> None:
        """Applies a response to a poll. On the loop, `proceed` has to follow. Takes the lock."""
        with self.lock:
            self._is_batching = True
            if not self.executions:
                self._has_work.notify()
            for task in tasks if not self._is_closed else ():
                execution = self.executions[task["task"]] = Execution(self, task)
                if task["workflow"].get("recorded"):
                    execution.read()
                else:
                    execution.begin()
            for stop in stops:
                if execution := self.executions.get(stop["task"]):
                    self.dismiss(execution, stop["reason"])
            for name in news:
                if execution := self.executions.get(name):
                    execution.read()
            self._is_batching = False
            if running_loop() is not self.loop:
                self._wake_loop()

    def drain(self) -> Future[None]:
        """Lets running steps end, and gives each function back. The future is done with the last. Takes the lock."""
        with self.lock:
            self.is_draining = True
            self._note_drained()
        return self._drained

    def has_effect_under_way(self) -> bool:
        """Whether stopping now would leave a step with an unknown outcome. Takes the lock."""
        with self.lock:
            for execution in self.executions.values():
                attempt = execution.attempt
                results = attempt.outbox.results + (attempt.exchange.entry.results if attempt.exchange.entry else [])
                if any(call.form.is_once for call in (*attempt.calls.bodies, *(result.call for result in results))):
                    return True
            return False

    def close(self) -> None:
        """Abandons the remaining functions, whose tasks the session releases. Takes the lock."""
        with self.lock:
            self._is_closed = True
            for execution in list(self.executions.values()):
                self.dismiss(execution, "shutdown")
            self._ended.clear()
            self.sender.close()
            self._has_work.notify()
        hosts.discard(self)

    def dismiss(self, execution: Execution, reason: str) -> None:
        """Ends a task."""
        attempt = execution.attempt
        for call, scope in attempt.calls.bodies.items():
            if call.form.is_once and not scope.is_closed:
                message = (
                    "step %s of run %s is still running, but its result no longer counts: %s; "
                    "check what the step did before you run it again"
                )
                log.warning(message, scope.step, attempt.task["run_id"], reason)
        if reason == "diverged" and "replay_of" not in attempt.task["workflow"]:
            message = (
                "run %s is held, because its code no longer matches what the run did earlier; "
                "run `crane runs show %s` to see the difference and how to continue"
            )
            log.warning(message, attempt.task["run_id"], attempt.task["run_id"])
        if reason not in ("ended", "shutdown"):
            self.sender.skipped.watch(attempt)
        attempt.abandon()
        del self.executions[attempt.task["task"]]
        (self._released if reason == "released" else self._ended).append(attempt.task["task"])
        self._let_go(attempt.task["task"])

    def returned(self, scope: Scope) -> None:
        """Frees the places of a body that has returned after its scope was closed."""
        if scope.permit:
            scope.permit.release()
        self._end_overdue(scope.attempt.task["task"], scope)

    def keep_for_undo(self, completed: Completed, output: bytes) -> None:
        """Sends the late output of a step. The step counts as overdue meanwhile, so that its undo gets the output."""
        task, report = completed.task, object()
        if self.late.keep(completed, output, lambda: self.batch(self._end_overdue, task, report)):
            self.overdue.add(task, report, completed.call or "")

    def failure(self, attempt: Attempt, error: BaseException) -> dict[str, Any]:
        """The error with which an exception ends a workflow."""
        return bodies.function_failure(attempt, error)

    def report_progress(self, scope: Scope, data: object) -> None:
        """Has the progress of a step or a function sent. The caller does not hold the lock."""
        self._owner.report_progress(scope.attempt.task["task"], scope.step, scope.number, data)

    def report_unrecorded(self, attempt: Attempt, place: str) -> None:
        """Tells the node of a model call that does not go through it. Takes the lock."""
        with self.lock:
            if place not in attempt.outbox.unrecorded and len(attempt.outbox.unrecorded) < _MOST_UNRECORDED:
                attempt.outbox.unrecorded.add(place)
                attempt.outbox.notes.setdefault("unrecorded", []).append(place)
                attempt.push()
            self.log_unrecorded(attempt, [place])

    def log_unrecorded(self, attempt: Attempt, names: list[str]) -> None:
        """Warns of each tool and each provider once for a workflow."""
        workflow = attempt.task["tool"]
        for name in () if "unrecorded_tools" in attempt.definition.quiet else names:
            if (workflow, name) not in self._unrecorded and len(self._unrecorded) < _MOST_UNRECORDED:
                self._unrecorded.add((workflow, name))
                advice = (
                    "add that provider to [models] in crane.toml, and if it is there, "
                    "give its client crane.model_url(...) as the base URL"
                )
                advice = protocols.USE_STEP if protocols.is_unspoken(name) else advice
                problem = (
                    "called a model at %r without going through Crane, "
                    f"so a replay pays again and no budget applies; {advice}"
                    if "/" in name
                    else "has a tool %r that no step records, so it runs again in every replay; add @crane.step to it"
                )
                log.warning(f"workflow %s of run %s {problem}", workflow, attempt.task["run_id"], name)

    def batch(self, action: Callable[..., object], *args: Any, proceeds: bool = False) -> None:
        """Calls an action under the lock. After its changes, the loop is woken and the session is told only once.

        A callback of the loop itself `proceeds` with what the action has deferred.
        """
        deferred: _Deferred = []
        with self.lock:
            self._is_batching = True
            try:
                action(*args)
            finally:
                self._is_batching = False
                if not proceeds:
                    self._wake_loop()
            if proceeds:
                deferred, self._deferred = self._deferred, deferred
                self.sender.gatherer = threading.get_ident() if deferred else None
            ended, released, self._ended, self._released = self._ended, self._released, [], []
            has_let_go, self._has_let_go = self._has_let_go, False
        if ended or released:
            self._owner.dismiss(ended, released)
        if has_let_go:
            self._owner.report()
        if self.is_draining:
            with self.lock:
                self._note_drained()
        if deferred:
            self._run(deferred)

    def proceed(self) -> None:
        """Calls what has been deferred, in a callback of the loop. Takes the lock."""
        with self.lock:
            deferred, self._deferred, self._is_scheduled = self._deferred, [], False
            self.sender.gatherer = threading.get_ident()
        self._run(deferred)

    def defer(self, action: Callable[..., object], *args: Any) -> None:
        """Calls an action on the worker's loop."""
        self._deferred.append((action, args))
        if not self._is_batching:
            self._wake_loop()

    def watch(self, attempt: Attempt) -> None:
        """Has `handover.advance` called when the function is idle."""
        self.defer(self.idle.watch, attempt)

    def resolve(self, future: "asyncio.Future[None]") -> None:
        """Wakes what awaits a settled call."""
        self._on_loop(future.get_loop(), _resolve, future)

    def interrupt(self, scope: Scope) -> None:
        """Cancels the task of a function or a body. A thread ends at its next call."""
        if scope.is_working and not (scope.call and scope.call.form.only_waits):
            self.overdue.add(scope.attempt.task["task"], scope, scope.id, _steps_around(scope))
        elif scope.permit:
            scope.permit.release()
        if scope.task:
            self._on_loop(scope.task.get_loop(), scope.task.cancel)

    def run_body(self, call: Call, scope: Scope) -> None:
        """Has a body run by the thread of its caller, by the pool or by a loop."""
        if call.waiter.is_inline and not call.is_settled:
            call.waiter.due_body = scope
            scope.attempt.wake_threads()
        elif not call.body.is_async:
            self.pool.submit(bodies.run_in_thread, call, scope)
        elif call.waiter.is_ordered:
            self.defer(bodies.start_task, call, scope)
        elif not (call.waiter.future and self._on_loop(call.waiter.future.get_loop(), bodies.start_task, call, scope)):
            self.defer(bodies.start_task, call, scope)

    def _on_loop(self, loop: asyncio.AbstractEventLoop, action: Callable[..., object], *args: Any) -> bool:
        """Code in a thread may run a loop of its own, which it may have closed by now."""
        if loop is self.loop:
            self.defer(action, *args)
            return True
        with suppress(RuntimeError):
            loop.call_soon_threadsafe(action, *args, context=contextvars.Context())
            return True
        return False

    def _wake_loop(self) -> None:
        if self._deferred and not self._is_scheduled:
            self._is_scheduled = True
            with suppress(RuntimeError):
                self.loop.call_soon_threadsafe(self.proceed, context=self._nowhere)

    def _run(self, deferred: _Deferred) -> None:
        self.idle.check_loop()
        try:
            for action, args in deferred:
                action(*args)
        finally:
            self.sender.flush()

    def _end_overdue(self, task: str, body: Hashable) -> None:
        if self.overdue.remove(task, body):
            if not (execution := self.executions.get(task)):
                self._let_go(task)
            elif execution.attempt.takes_overdue:
                execution.read()

    def _let_go(self, task: str) -> None:
        if self.overdue.forget(task):
            self._has_let_go = True
            self._has_work.notify()

    def _note_drained(self) -> None:
        if not self.executions and not self._drained.done():
            self._drained.set_result(None)

    def _keep_time(self) -> None:
        try:
            while not self._is_closed:
                with self.lock:
                    self._has_work.wait_for(
                        lambda: self.executions or self._is_closed or self._ended or self._has_let_go
                    )
                greenlets.sleep(_TICK_SECONDS)
                self.batch(self._tick)
        except Exception as error:
            self.fail(error)

    def _tick(self) -> None:
        now = time.monotonic()
        self.sender.tick(now)
        quiet = [execution for execution in list(self.executions.values()) if upkeep.tend(execution, now)]
        if self.is_draining:
            for execution in quiet:
                self._give_back(execution)
        elif len(self.executions) >= self.hosting.slots:
            idle = [execution.attempt for execution in quiet if upkeep.is_idle(execution.attempt)]
            idle = [attempt for attempt in idle if not timers.keeping(attempt)] or idle
            for attempt in stays.cheapest([attempt for attempt in idle if upkeep.only_waits(attempt)] or idle):
                upkeep.suspend(attempt)

    def _give_back(self, execution: Execution) -> None:
        attempt = execution.attempt
        is_idle = upkeep.is_idle(attempt)
        if is_idle and not timers.keeping(attempt):
            upkeep.suspend(attempt)
        # Another worker sets its timers again.
        elif is_idle or (attempt.exchange.has_withheld and upkeep.can_leave(attempt)) or upkeep.awaits_others(attempt):
            self.dismiss(execution, "released")


def _resolve(future: "asyncio.Future[None]") -> None:
    if not future.done():
        future.set_result(None)


def _steps_around(scope: Scope) -> list[str]:
    """The ids of the steps inside which this body runs."""
    ids: list[str] = []
    while scope.call and (scope := scope.call.scope).id:
        ids.append(scope.id)
    return ids

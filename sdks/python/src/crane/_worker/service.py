"""One period in which a worker serves: it declares its tools and workflows, and then runs a session.

When its definitions or settings change, a new session takes over, and the earlier one only finishes what it has begun.
"""

import asyncio
import itertools
import json
import logging
import os
import signal
import threading
import time
import warnings
import weakref
from collections import ChainMap, OrderedDict
from collections.abc import AsyncGenerator, Callable
from concurrent.futures import Future, InvalidStateError
from contextlib import ExitStack, asynccontextmanager, closing, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast

from .._discovery.destination import Destination, destination_of
from .._discovery.workers import workers
from .._engine.around import Around
from .._engine.host import Hosting
from .._engine.stays import Limits
from .._engine.warnings import ReplayWarning, Shown
from .._errors import ApiError, Error
from .._http.endpoint import endpoints, path
from .._http.nodes import Nodes
from .._patches.install import applied
from .._patches.table import When
from .._protocol import replay_worker
from .._protocol.ledger import Ledger
from .._protocol.traces import log_setting
from .._serialization.values import encode, present
from .._support import greenlets
from .._support.blocking import finish
from .._support.thread_pool import ThreadPool
from .._workflow.tool import PROTECTIONS, Tool
from . import unserved
from .look_up_runner import LookUpRunner
from .runner import Runner
from .served_steps import ServedSteps

if TYPE_CHECKING:
    from .worker import Worker

log = logging.getLogger("crane")

Stops = tuple[Future[None], Future[None]]
"""The first request to stop, and the second."""

_KEPT_FAILURES = 64
# A module's definitions arrive one by one.
_SETTLING_SECONDS = 0.05
_NO_NEW_RUNS = ", taking no new runs"

_services: "weakref.WeakKeyDictionary[Worker, list[Service]]" = weakref.WeakKeyDictionary()

if hasattr(os, "register_at_fork"):
    # A child has none of the threads that serve.
    os.register_at_fork(after_in_child=_services.clear)


def service_of(worker: "Worker") -> "Service | None":
    """What serves a worker because the program has asked for that."""
    service = next((one for one in _services.get(worker, [])[::-1] if not one.is_implicit), None)
    if service and service.loop:
        greenlets.check(service.loop)
    return service


def renew(worker: "Worker") -> None:
    """Has a worker served with its present definitions and settings, if it is served."""
    for service in _services.get(worker, [])[:]:
        service.renew()


def declarations_under_way(worker: "Worker") -> list[Future[None]]:
    """The ends of the declarations that are being sent. Unlike `ready`, they need no turn of a service's loop."""
    return [sent for service in _services.get(worker, [])[:] if (sent := service.declaring)]


def request_stop(stops: Stops) -> None:
    """Makes the next request to stop."""
    for request in stops:
        with suppress(InvalidStateError):
            request.set_result(None)
            return


def stop_at_signals(worker: "Worker") -> None:
    """Has SIGTERM and Ctrl-C stop the worker, if the running loop is that of the main thread."""
    is_main = threading.current_thread() is threading.main_thread()
    for number in (signal.SIGTERM, signal.SIGINT) if is_main else ():
        # On Windows, Ctrl-C cancels `serve` instead.
        with suppress(NotImplementedError):
            asyncio.get_running_loop().add_signal_handler(number, worker.stop)


@dataclass(frozen=True)
class Testing:
    """What the services of a testing kit's server share."""

    raised_warnings: set[tuple[str, str, str]]
    """The runs, kinds and messages of the warnings that the kit has raised."""
    raise_failure: Callable[[], None]
    """Raises what has gone wrong in the script of the models, in place of a run's outcome."""


class Service:
    """Serves a worker once. With `is_implicit` it does so for calls of `run`, which show errors themselves.

    With `embeds` it also uses the embedded node without workflows, and may begin before anything is defined.
    """

    def __init__(
        self,
        worker: "Worker",
        destination: Destination | None = None,
        *,
        stops: Stops | None = None,
        is_implicit: bool = False,
        embeds: bool = False,
    ) -> None:
        if not (worker.tools or worker.workflows or embeds):
            raise ValueError(
                "missing tools; decorate a function with @worker.tool or @worker.workflow, or with @crane.tool or "
                "@crane.workflow for the default worker, before the worker starts"
            )
        self._replay_group = replay_worker.group() if replay_worker.is_active() else None
        if self._replay_group and not embeds and not any(one.workflows for one in workers()):
            raise ValueError("missing workflows; a replay worker runs no tools, so start the program that has them")
        self.worker = worker
        self.workflows = dict(worker.workflows)
        self._tools = dict(worker.tools)
        self._embeds = embeds
        self.testing: Testing | None = None
        self.replays = False
        self.burst: Future[None] | None = None
        """In the testing kit: no turn of a thread begins before this is done."""
        self._shown = Shown()
        self.is_implicit = is_implicit
        self.stops = stops or (Future[None](), Future[None]())
        self.ready: Future[Destination] = _uncancellable()
        """Done when runs can name the workflows, or with the error that has prevented that. A change replaces it."""
        self.is_renewing = False
        """Whether the node may still have declarations that the program has replaced."""
        self.declaring: Future[None] | None = None
        """Set while it sends declarations, and done afterwards."""
        self.ended: Future[None] = _uncancellable()
        """Done when it has stopped serving, for any reason."""
        self.error: Exception | None = None
        self.loop: asyncio.AbstractEventLoop | None = None
        self.awaited: set[object] = set()
        """Not empty while code of this process waits for the result of a run."""
        self.failures = OrderedDict[tuple[str, str], BaseException]()
        """What functions have raised here lately, by run and address."""
        self.version: str | None = None
        """The code version, once it is ready. Only workflows have one."""
        self._destination = destination
        self._runners: dict[Runner, asyncio.Task[None]] = {}
        """The last one takes new tasks."""
        self._lock = threading.Lock()
        self._changed = Future[None]()
        self._was_stopped = False
        self._patches = ExitStack()

    @property
    def grace(self) -> float:
        """The seconds that running tasks get when it stops."""
        return 0 if self.testing else self.worker.grace

    @property
    def destination(self) -> Destination | None:
        """Where it serves, if that is known by now."""
        return ready.result() if (ready := self.ready).done() else self._destination

    def announce(self) -> None:
        """Makes it a service of its worker. `serve` does so, if that has not happened before."""
        if self not in (listed := _services.setdefault(self.worker, [])):
            listed.append(self)

    async def serve(self, on_ready: Callable[[], object] | None = None) -> None:
        """Serves on the running loop until it is stopped or cancelled."""
        self.loop = asyncio.get_running_loop()
        stop, hurry = map(asyncio.wrap_future, self.stops)
        self.announce()
        try:
            with greenlets.serving(self.loop), applied(When.WORKER), self._patches, closing(ThreadPool()) as threads:
                await self._serve(threads, stop, hurry, on_ready)
        except Exception as error:
            self.error, self._was_stopped = error, stop.done()
            raise
        finally:
            stop.cancel()
            hurry.cancel()
            self.end()

    def end(self) -> None:
        """Tells all who wait for it that it does not serve."""
        with suppress(KeyError, ValueError):
            _services[self.worker].remove(self)
        with self._lock:
            if not self.ready.done():
                self.ready.set_exception(self.error or Error("the worker has stopped before it was ready"))
            self.ended.set_result(None)

    def renew(self) -> None:
        """Has the worker's present definitions and settings served. Any thread may call it."""
        with self._lock:
            if self.ended.done() or self.stops[0].done():
                return
            if (runner := self._runner) and runner.ledger.is_paused:
                return self.stop()
            if self.ready.done():
                self.ready, self.is_renewing = _uncancellable(), True
            if not self._changed.done():
                self._changed.set_result(None)

    @asynccontextmanager
    async def running(self) -> AsyncGenerator[None, None]:
        """Serves in a task of the running loop for the time of a block, and raises what has ended it early."""
        task = asyncio.ensure_future(self.serve())
        try:
            await asyncio.wrap_future(self.ready)
            task.add_done_callback(lambda _: self.log_early_end())
            yield
        finally:
            self.stop()
            await task

    def stop(self) -> None:
        """Lets running tasks end. A second call releases them."""
        request_stop(self.stops)

    def pause(self) -> bool:
        """Takes no more tasks until `resume`, but keeps its session. Returns false if it has work, or has failed."""
        with self._lock:
            runner, has_changed = self._runner, self._changed.done() or len(self._runners) > 1
            if not runner or has_changed or self.ended.done() or not self.ready.done() or not runner.is_at_rest():
                return False
            runner.ledger.is_paused = True
        # This thread tells the node itself, so that a run which the program starts next cannot come here.
        report = encode({"session": runner.ledger.identity["session"], "slots": 0, "workflow_slots": 0})
        try:
            finish(self.ready.result().blocking.request("POST", "/work", report, deadline=time.monotonic() + 1))
        except (Error, TimeoutError):
            return False
        return runner.is_at_rest()

    def resume(self) -> bool:
        """Takes tasks again. Returns false if it has ended, or if the worker has other functions or another server."""
        worker, runner = self.worker, self._runner
        if not runner or self.ended.done() or (self._tools, self.workflows) != (worker.tools, worker.workflows):
            return False
        if self.stops[0].done() or destination_of(worker, embeds=True) is not self.ready.result():
            return False
        unserved.settle(worker)
        runner.ledger.is_paused = False
        runner.report()
        return True

    def show_warnings(self, run: dict[str, Any]) -> None:
        """Tells the program that has waited for a run of the warnings that this worker has not logged or raised."""
        for one in run.get("warnings") or ():
            key = (run["run_id"], one["kind"], one["message"])
            if not self.testing:
                self._shown.log(*key)
            elif key not in self.testing.raised_warnings:
                self.testing.raised_warnings.add(key)
                warnings.warn(ReplayWarning(one["message"], one["kind"], one.get("step")), stacklevel=2)

    def has_effect_under_way(self) -> bool:
        """Whether stopping now would leave a call with an unknown outcome. Any thread may ask."""
        return any(runner.has_effect_under_way() for runner in list(self._runners))

    def log_early_end(self) -> None:
        """Logs the error that has ended it, unless the program has stopped it, and so gets that error."""
        if self.error and not self._was_stopped:
            log.error("the worker has ended, and serves nothing until the program starts again: %s", self.error)

    @property
    def _runner(self) -> Runner | None:
        return next(reversed(list(self._runners)), None)

    async def _serve(
        self,
        threads: ThreadPool,
        stop: "asyncio.Future[None]",
        hurry: "asyncio.Future[None]",
        on_ready: Callable[[], object] | None,
    ) -> None:
        has_served = False
        try:
            while not stop.done():
                with self._lock:
                    changed = self._changed = Future[None]()
                    self._tools, self.workflows = dict(self.worker.tools), dict(self.worker.workflows)
                try:
                    outcome = await self._begin(threads, stop, hurry, None if has_served else on_ready)
                except Exception as error:
                    if not has_served:
                        raise
                    # The next execution of the cell or module may correct it.
                    log.error("cannot serve the changed definitions: %s", outcome := error)
                if outcome is None:
                    break
                has_served = True
                self._conclude(outcome)
                await self._until(asyncio.wrap_future(changed), stop)
                if not stop.done():
                    await asyncio.sleep(_SETTLING_SECONDS)
            await asyncio.gather(*self._runners.values())
        finally:
            for task in (tasks := list(self._runners.values())):
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    def _conclude(self, outcome: Destination | Exception) -> None:
        with self._lock:
            if not self._changed.done():
                self.is_renewing = False
                self.ready.set_exception(outcome) if isinstance(outcome, Exception) else self.ready.set_result(outcome)

    async def _until(self, *events: "asyncio.Future[None]") -> None:
        """Waits for one of the events, and raises the error of a session that fails before."""
        while not any(event.done() for event in events):
            await asyncio.wait([*events, *self._runners.values()], return_when=asyncio.FIRST_COMPLETED)
            for runner, task in list(self._runners.items()):
                if task.done():
                    del self._runners[runner]
                    task.result()

    async def _begin(
        self,
        threads: ThreadPool,
        stop: "asyncio.Future[None]",
        hurry: "asyncio.Future[None]",
        on_ready: Callable[[], object] | None,
    ) -> Destination | None:
        """Starts a session in the place of the earlier ones. Returns `None` if the worker is stopped before that."""
        worker = self.worker
        # An invalid value is refused now, and not by the first step that logs.
        log_setting()
        takes_new_runs = bool(self._replay_group) or worker.code_version.takes_new_runs()
        unserved.settle(worker)
        if self.workflows:
            functions = [one.function for one in self.workflows.values()]
            self.version = await threads.run(lambda: worker.code_version.of(functions))
        destination = self._destination or await threads.run(
            lambda: destination_of(worker, self._embeds or bool(self.workflows))
        )
        nodes = Nodes(endpoints(destination.server, destination.token, destination.proxy))
        nodes.has_served = bool(self._runners)
        tools = await threads.run(lambda: self._declare(nodes, takes_new_runs, stop.done))
        if stop.done():
            return None
        names = ", ".join([*self._tools, *self.workflows]) or "nothing yet"
        if self._replay_group:
            names = f"replays of {', '.join(self.workflows) or 'no workflow'}"
        terms = (f" with code version {self.version}" if self.version else "") + (
            "" if takes_new_runs else _NO_NEW_RUNS
        )
        level = logging.DEBUG if self.is_implicit else logging.INFO
        log.log(level, "serving %s for %s%s", names, nodes.current.shown, terms)
        if on_ready:
            on_ready()
        for earlier in self._runners:
            earlier.retire()
        if not tools:
            # Another worker of this program has the workflows, or they are still to be defined.
            return destination
        # A worker that Crane has started for a run of the embedded node stands in for the script of that run.
        group = destination.group or (
            os.environ.get("CRANE_WORKER_GROUP") if os.environ.get("CRANE_WORK") == "1" else None
        )
        group = self._replay_group or group
        nodes.has_served = True
        # The prefix tells the node that the runner times the calls of tools.
        identity = present(
            worker=worker.label, session=f"timed-{destination.new_session()}", tools=tools, group=group or None
        )
        if not takes_new_runs:
            # Only then, since a node of an earlier release refuses the member.
            identity["new_runs"] = False
        hosting, served = None, {**self._tools, **self.workflows}
        steps = ServedSteps(served, nodes, takes_new_runs, lambda tool, schema: runner.add(tool, schema))
        if self._replay_group:
            await steps.look(threads)
        if self.workflows:
            # A version that is on its way out holds no run, so that each can be moved to another.
            stays = Limits(worker.max_stay if takes_new_runs else 0, worker.stay_memory)
            # A task that arrives before the next session has begun gets the new code, too.
            workflows = ChainMap(worker.workflows, self.workflows)
            settings = (self.replays, self._note, self._shown, stays, self._around_step, lambda: self.burst)
            hosting = Hosting(workflows, worker.workflow_slots, *settings, steps.use)
            self._patches.enter_context(applied(When.WORKFLOWS))
        slots = 0 if self._replay_group else worker.slots
        ledger = Ledger(identity, slots, worker.workflow_slots if hosting else None, self.version)
        runner = Runner(ChainMap(worker.tools, self._tools), nodes, ledger, threads, hosting, self._around_step)
        if not self._replay_group:
            own = Ledger(present(worker=worker.label, session=destination.new_session(), group=group or None), slots)
            runner.look_ups = LookUpRunner(served, nodes, own, threads, self._around_step, runner.fail)
        self._runners[runner] = asyncio.ensure_future(runner.serve(stop, hurry, self.grace, is_quiet=self.is_implicit))
        if hosting and not self._replay_group:
            watching = asyncio.ensure_future(steps.watch(threads))
            self._runners[runner].add_done_callback(lambda _: watching.cancel())
        # A task that is cancelled before its first turn would not close its session.
        await asyncio.sleep(0)
        if not self.is_implicit:
            self._stop_superseded()
        return destination

    def _around_step(self) -> Around | None:
        return self.worker.around_step

    def _stop_superseded(self) -> None:
        """Stops the workers of a module's earlier executions. Only those have the very same definitions as this one."""
        own = [*self._tools.values(), *self.workflows.values()]
        for worker in itertools.takewhile(
            lambda one: one is not self.worker, reversed(cast("list[Worker]", workers()))
        ):
            theirs = [*worker.tools.values(), *worker.workflows.values()]
            if theirs and all(one in own for one in theirs):
                for service in _services.get(worker, [])[:]:
                    if not (service.is_implicit or service.stops[0].done()):
                        service.stop()

    def _declare(self, nodes: Nodes, takes_new_runs: bool, is_stopped: Callable[[], bool]) -> list[object]:
        declared: list[object] = []
        # The declarations belong to the workers that take new runs.
        query = "" if takes_new_runs else "?new_runs=false"
        sent = self.declaring = _uncancellable()
        try:
            if self._replay_group:
                return self._declare_missing(nodes, is_stopped)
            for name, tool in {**self._tools, **self.workflows}.items():
                target = path("tools", name) + query
                # `start` may have declared a newer definition since this round began.
                latest = self.worker.workflows.get(name, tool) if name in self.workflows else tool
                response = nodes.request("PUT", target, encode(latest.declaration), is_stopped, timeout=10)
                _compare_protections(latest, stored := json.loads(response))
                declared.append({"name": name, "schema": stored["schema"]})
        except Error:
            if not is_stopped():
                raise
        finally:
            self.declaring = None
            sent.set_result(None)
        return declared

    def _declare_missing(self, nodes: Nodes, is_stopped: Callable[[], bool]) -> list[object]:
        """The declarations belong to the real workers, so a replay worker polls for its workflows by name alone."""
        for name, workflow in self.workflows.items():
            try:
                nodes.request("GET", path("tools", name), b"", is_stopped, timeout=10)
            except ApiError as error:
                if error.status != 404:
                    raise
                declaration = replay_worker.without_triggers(workflow.declaration)
                nodes.request("PUT", path("tools", name), encode(declaration), is_stopped, timeout=10)
        return [*self.workflows]

    def _note(self, run_id: str, address: str, error: BaseException) -> bool:
        if not self.awaited:
            return False
        self.failures[run_id, address] = error
        if len(self.failures) > _KEPT_FAILURES:
            self.failures.popitem(last=False)
        return self.is_implicit


def _compare_protections(tool: Tool[..., Any], stored: dict[str, Any]) -> None:
    for name in PROTECTIONS:
        is_stored = stored.get(name) not in (None, False)
        if is_stored and name not in tool.declaration:
            message = 'tool "%s" keeps the option `%s` that earlier code set; to remove it, set %s=False'
            log.warning(message, tool.name, name, name)
        elif tool.settings.get(name) and not is_stored:
            message = 'tool "%s" is served without the option `%s`, because another worker declared it that way; '
            message += "add the option in that worker's code"
            log.warning(message, tool.name, name)


def _uncancellable() -> Future[Any]:
    """Many wait for it, so one of them must not cancel it."""
    future = Future[Any]()
    future.set_running_or_notify_cancel()
    return future

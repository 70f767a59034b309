"""Helpers for tests: call a tool without a server, or start a real server for a `with` block."""

import asyncio
import functools
import inspect
import os
import re
import secrets
import subprocess
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Generator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ContextDecorator, ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any, TypeVar, cast
from urllib.parse import urlencode

from . import sync
from ._client.client import NO_OUTPUT, RunRef, Settlement
from ._discovery.binary import binary
from ._discovery.destination import Destination
from ._engine import pool_jobs
from ._engine.scope import current
from ._errors import ApiError, Error
from ._http.endpoint import path
from ._http.nodes import restarted_by_kit
from ._http.transfers import tool_task
from ._model_proxy import scripted
from ._protocol.tool_context import Context, running_context
from ._scripted_model.provider import Provider
from ._scripted_model.script import Script, ScriptedModel
from ._scripted_model.terms import Billed, ModelMessage, ModelRequest, ProviderError, ToolCall
from ._serialization.values import encode, present
from ._support import greenlets
from ._support.blocking import finish
from ._support.detached import detached, start_timer
from ._worker.default import worker as default_worker
from ._worker.service import Service, Testing
from ._worker.serving import end_lingering
from ._worker.worker import Worker
from ._workflow import look_ups
from ._workflow.step import step_of
from ._workflow.stubs import Stub, Target, key_of, remove, stubs
from ._workflow.tool import Tool
from .models import OpenWait

__all__ = [
    "Billed",
    "Block",
    "ModelMessage",
    "ModelRequest",
    "ProviderError",
    "ScriptedModel",
    "Server",
    "ToolCall",
    "binary",
    "call",
    "server",
]

_R = TypeVar("_R")
_START_SECONDS = 60
# A program that lacks this setting refuses to start, and so never asks a real provider.
_MODELS_VARIABLE = "CRANE__TESTING__MODELS"
_KEY_VARIABLES = ("OPENAI_API_KEY", "ANTHROPIC_API_KEY", "GEMINI_API_KEY", "GOOGLE_API_KEY")
_PLACEHOLDER = "crane-adds-the-key"


def call(tool: Tool[..., _R], context: Context | None = None, /, **input: object) -> _R:
    """Calls a tool as a worker does, with checked input and a context. Await the result of an async tool."""
    context = context or Context(step=tool.name, key=f"test/{tool.name}/1")

    async def awaited(result: Awaitable[object]) -> object:
        with _inside(context):
            return await result

    with _inside(context):
        result = tool.invoke(input, context)
    return cast(_R, awaited(result)) if inspect.iscoroutine(result) else result


@contextmanager
def _inside(context: Context) -> Generator[None, None, None]:
    token = running_context.set(context)
    try:
        yield
    finally:
        running_context.reset(token)


class Server:
    """A `crane serve` on loopback, at `url`. Its settings, data and log are in `directory`."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.url = "http://127.0.0.1:0"
        self._process: subprocess.Popen[str] | None = None
        self._token = secrets.token_hex(32)
        """Lets the kit decide approvals in the name of anybody."""
        self.stubs = ExitStack()
        """Closing it removes all stubs, as the end of the block of `server` does."""
        self.services: list[Service] = []
        """What serves the workers of that block."""
        self.models = _Models(lambda: self.url)
        """What `model` has set up, until the end of that block."""

    @contextmanager
    def burst(self) -> Generator[None, None, None]:
        """Lets no turn of a thread begin in a `with` block, so the first finds the other messages in its inbox."""
        burst = Future[None]()
        for service in self.services:
            service.burst = burst
        try:
            yield
        finally:
            for service in self.services:
                service.burst = None
            burst.set_result(None)

    def stub(self, step: Callable[..., Any], function: Callable[..., Any]) -> None:
        """Has `function` called in the place of a step, a tool or a look-up, with its arguments, in this server's runs.

        Its calls are still recorded, approved and retried, so a replay does not repeat them. The stub of a step with
        `async` needs none, and so it can be a `Mock`.
        """
        found, holders = step_of(step), _targets(step, "stub")
        holder = holders[0]
        if not callable(function):
            raise TypeError(f'invalid stub {function!r} of "{holder.name}"; pass a function, or Mock(return_value=...)')
        if inspect.iscoroutinefunction(function) and not holder.is_async:
            raise TypeError(f'the stub of "{holder.name}" is async, but that function is not; remove `async`')
        skipped = 1 if found and found.is_bound else 0

        def call(*args: Any, **kwargs: Any) -> Any:
            return function(*args[skipped:], **kwargs)

        self._add_stubs(holders, call)

    def model(self, *answers: Callable[[ModelRequest], object] | object) -> ScriptedModel:
        """Answers this server's requests to all models, one with each of `answers`, in place of an earlier script.

        An answer is a text, a `ToolCall`, a list of calls, a `ProviderError`, another value as structured output, or a
        function that returns one of these for a `ModelRequest`. A function in the last place answers all further
        requests. The first call restarts the server, so make it before you start runs.
        """
        script, is_first = Script(answers), not self.models.provider
        self.models.use(script)
        if is_first and self._process:
            self.kill()
            self.start()
        return script.model

    def lose_answer(self, step: Callable[..., Any], times: int = 1) -> None:
        """Lets the next calls of a step or a tool run, and then end like a connection that breaks before the answer.

        A call with `reconcile` is then in doubt, another at-most-once call has an unknown outcome, and an idempotent
        one is tried again.
        """
        if type(times) is not int or times < 1:
            raise ValueError(f"invalid times {times!r}; use a whole number from 1")
        self._add_stubs(_targets(step, "lose the answer of") * times, None)

    def client(self) -> sync.Client:
        """Returns a synchronous client of this server, with CRANE_TOKEN or else the token of its worker."""
        return sync.Client(self.url, self._workers_token(), proxy="")

    def skip(self, run: RunRef, *, timeout: float = 10) -> None:
        """Ends the run's next timer: its delay, a sleep, the timeout of a wait, or the pause before an attempt.

        No clock moves. Waits up to `timeout` seconds for the run to have a timer, and then raises `TimeoutError`.
        """
        self._until(lambda client, id: _unless_refused(lambda: client.skip_timer(id)), run, "timer to skip", timeout)

    def question(self, run: RunRef, *, timeout: float = 10) -> OpenWait:
        """Waits until the run asks for an approval or an answer, or is held, and returns the oldest such wait."""
        found: list[OpenWait] = []

        def attempt(client: sync.Client, run_id: str) -> bool:
            found.extend(wait for wait in client.waits(limit=10_000) if wait.run_id == run_id and wait.kind != "signal")
            return bool(found)

        self._until(attempt, run, "question", timeout)
        return min(found, key=lambda wait: wait.since)

    def approve(
        self, run: RunRef, *, comment: str | None = None, by: str | None = None, groups: Sequence[str] | None = None
    ) -> None:
        """Says yes to the run's next `question`. With `by` or `groups` it acts for that person, who may be refused."""
        self._decide(run, "approve", comment, present(by=by, groups=groups))

    def reject(
        self, run: RunRef, *, comment: str | None = None, by: str | None = None, groups: Sequence[str] | None = None
    ) -> None:
        """Says no to the run's next `question`, with the options of `approve`."""
        self._decide(run, "reject", comment, present(by=by, groups=groups))

    def outcome(self, run: RunRef, *, timeout: float = 10) -> OpenWait:
        """Waits until the run asks for the outcome of a call in doubt, and skips the pauses between its look-ups."""
        found: list[OpenWait] = []
        # A second request for the last pause could arrive after the question, and start a further look.
        skipped: set[object] = set()

        def attempt(client: sync.Client, run_id: str) -> bool:
            for step in client.get(run_id).execution_log:
                if (doubt := step.in_doubt) and doubt.looks and not doubt.asked_at:
                    pause = step.id, doubt.attempt, doubt.looks
                    if pause not in skipped and _unless_refused(functools.partial(client.try_now, run_id, step.id)):
                        skipped.add(pause)
            found.extend(wait for wait in client.waits(kind="outcome", limit=10_000) if wait.run_id == run_id)
            return bool(found)

        self._until(attempt, run, "question about an outcome", timeout)
        return min(found, key=lambda wait: wait.since)

    def settle(self, run: RunRef, outcome: Settlement, *, output: object = NO_OUTPUT) -> None:
        """Answers the run's next `outcome`, as `Client.settle` does."""
        with self.client() as client:
            client.settle(wait := self.outcome(run), wait.step, outcome, output=output)

    def answer(self, run: RunRef, data: object) -> None:
        """Answers the run's next `question`."""
        with self.client() as client:
            client.answer(wait := self.question(run), wait.step, data)

    def start(self) -> None:
        """Starts the server. After `kill` it has the same address and data as before."""
        if sys.platform == "win32":
            raise Error("cannot start a server: the program crane does not run on Windows; run these tests in WSL")
        greenlets.check_subprocess("a server", is_watched=False)
        # The developer's own settings could point a test at a real database.
        environment = {name: value for name, value in os.environ.items() if not name.startswith("CRANE_")}
        environment["CRANE_MODELS_FROM_ENV"] = "true"
        environment["_CRANE_KIT_TOKEN"] = self._token
        if self.models.provider:
            environment[_MODELS_VARIABLE] = self.models.provider.url
        command = [binary(), "serve", "--listen", self.url.partition("//")[2]]
        log = self.directory / "log"
        with log.open("a") as errors:
            self._process = subprocess.Popen(
                command, cwd=self.directory, env=environment, stdout=subprocess.PIPE, stderr=errors, text=True
            )
        watchdog = start_timer(_START_SECONDS, self._process.kill)
        try:
            for line in self._process.stdout or ():
                if found := re.search(r"https?://127\.0\.0\.1:\d+", line):
                    self.url = found[0]
                    return
        finally:
            watchdog.cancel()
        self.kill()
        said = log.read_text(errors="replace")[-2000:]
        if _MODELS_VARIABLE in said:
            raise Error(f"the program {command[0]} is too old for server.model; use the one that belongs to this SDK")
        raise Error(f"crane did not start: {said}")

    def kill(self) -> None:
        """Ends the server as a crash does."""
        if self._process:
            with self._process:
                self._process.kill()
            self._process = None
        if self.models.provider:
            self.models.provider.script.note_crash()

    def _workers_token(self) -> str | None:
        """`None` leaves the choice to the environment, which may have a token with more roles."""
        if os.environ.get("CRANE_TOKEN") or os.environ.get("CRANE_TOKEN_FILE"):
            return None
        return next((service.worker.token for service in self.services if service.worker.token), None)

    def _add_stubs(self, targets: list[Target], function: Callable[..., Any] | None) -> None:
        for target in targets:
            stubs.append(stub := Stub(key_of(target), lambda: _is_in_run_of(self.url), function))
            self.stubs.callback(remove, stub)

    def _decide(self, run: RunRef, verb: str, comment: str | None, person: dict[str, object]) -> None:
        wait = self.question(run)
        target = f"{path('runs', wait.run_id, 'steps', wait.step, verb)}?{urlencode({'since': wait.since.isoformat()})}"
        with closing(Destination(self.url, self._token if person else self._workers_token(), "").blocking) as transport:
            finish(transport.request("POST", target, encode(present(comment=comment, **person)), repeat="always"))

    def _until(self, attempt: Callable[[sync.Client, str], bool], run: RunRef, what: str, timeout: float) -> None:
        deadline = time.monotonic() + timeout
        with self.client() as client:
            state = client.get(run)
            while not attempt(client, state.run_id):
                self.models.raise_failure()
                if state.status in ("completed", "failed", "cancelled"):
                    reason = f": {state.error}" if state.error else ""
                    raise Error(f"run {state.run_id}, which is {state.status}, has no {what}{reason}")
                if time.monotonic() > deadline:
                    raise TimeoutError(f"run {state.run_id} has had no {what} for {timeout:g}s")
                time.sleep(0.02)
                state = client.get(run)


class _Models:
    """The provider of a server's scripted models, from the first script on, and what it changes in this process."""

    def __init__(self, server_url: Callable[[], str]) -> None:
        self.provider: Provider | None = None
        self._server_url = server_url
        self._changes = ExitStack()

    def use(self, script: Script) -> None:
        if self.provider:
            self.provider.script = script
            return
        self.provider = Provider(script)
        self._changes.callback(self.provider.close)
        scripted.servers[url := self._server_url()] = self.provider.fail
        self._changes.callback(scripted.servers.pop, url)
        restarted_by_kit.add(url)
        self._changes.callback(restarted_by_kit.discard, url)
        # A client that is made from now on finds the key on which it insists, and none that could pay. google-genai
        # reads either of its two variables, and warns if both are set.
        keys = [name for name in _KEY_VARIABLES if name != "GOOGLE_API_KEY" or name in os.environ]
        # OpenAI Agents would send its traces to OpenAI.
        for name, value in {**dict.fromkeys(keys, _PLACEHOLDER), "OPENAI_AGENTS_DISABLE_TRACING": "1"}.items():
            self._changes.callback(_set_variable, name, os.environ.get(name))
            _set_variable(name, value)

    def raise_failure(self) -> None:
        # A step that waits for another run would take the error for its own.
        if self.provider and not _is_in_run_of(self._server_url()):
            self.provider.raise_failure()

    def close(self) -> None:
        self._changes.close()


class Block(ContextDecorator):
    """What `server` returns, for `with` and `async with`."""

    def __init__(self, workers: tuple[Worker, ...], config: str, replay: bool) -> None:
        self._arguments = (workers, config, replay)
        self._stack = ExitStack()

    def __enter__(self) -> Server:
        return self._stack.enter_context(_server(*self._arguments))

    def __exit__(self, *error: Any) -> None:
        self._stack.__exit__(*error)

    async def __aenter__(self) -> Server:
        entering = asyncio.ensure_future(asyncio.to_thread(self.__enter__))
        try:
            return await asyncio.shield(entering)
        except asyncio.CancelledError:
            # The thread goes on, and would leave a server behind.
            await asyncio.wait([entering])
            await self.__aexit__(None, None, None)
            raise

    async def __aexit__(self, *error: Any) -> None:
        await asyncio.to_thread(self.__exit__, *error)


def server(*workers: Worker, config: str = "", replay: bool = False) -> Block:
    """Runs a server on a free port with temporary data, and each of `workers`, or else the default worker, in a thread.

    Within the block CRANE_SERVER names this server, and CRANE_PROXY is not set. `config` is the content of
    the server's crane.toml. With `replay`, each workflow starts over whenever one of its calls has ended, and waiting
    for a run that the guard holds raises `CallFailed`. Each warning of a run is raised as a `ReplayWarning`.
    """
    return Block(workers, config, replay)


def _targets(function: Callable[..., Any], verb: str) -> list[Target]:
    if found := step_of(function):
        return [found.latest().source]
    if isinstance(cast(object, function), Tool):
        return [cast("Tool[..., Any]", function)]
    if uses := {key_of(one): one for one in look_ups.defined if one.function == function}:
        return [*uses.values()]
    raise TypeError(f"cannot {verb} {function!r}; pass a function with @crane.step or @crane.tool, or a look-up")


def _unless_refused(request: Callable[[], object]) -> bool:
    """Returns false if the run is not in the state that a request needs."""
    try:
        request()
    except ApiError as error:
        if error.status != 409:
            raise
        return False
    return True


def _is_in_run_of(url: str) -> bool:
    """The process may also serve the runs of another node, such as the embedded one."""
    job, task = pool_jobs.carried.get(), tool_task.get()
    scope = current.get() or (job and job[0])
    nodes = scope.attempt.host.nodes if scope else task and task[0]
    return bool(nodes and nodes.is_for(url))


@contextmanager
def _server(workers: tuple[Worker, ...], config: str, replay: bool) -> Generator[Server, None, None]:
    if not workers and (default_worker.tools or default_worker.workflows):
        workers = (default_worker,)
    with ExitStack() as stack:
        node = Server(Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="crane-"))))
        (node.directory / "crane.toml").write_text(config, encoding="utf-8")
        stack.enter_context(node.stubs)
        stack.callback(node.models.close)
        stack.callback(node.kill)
        stack.callback(end_lingering)
        node.start()
        for name, value in (("CRANE_SERVER", node.url), ("CRANE_PROXY", None)):
            stack.callback(_set_variable, name, os.environ.get(name))
            _set_variable(name, value)
        testing = Testing(set(), node.models.raise_failure)
        node.services = [stack.enter_context(_serving(worker, node.url, replay, testing)) for worker in workers]
        try:
            yield node
        except Exception:
            node.models.raise_failure()
            raise
        node.models.raise_failure()
        if with_workflows := [service for service in node.services if service.workflows]:
            _raise_warnings(node, with_workflows[0])


def _raise_warnings(node: Server, service: Service) -> None:
    """Raises the warnings of the runs that the test has not waited for. The test may have killed the server."""
    with suppress(Error), sync.Client(node.url, service.worker.token, proxy="", retry_for=0) as client:
        for run in client.list(warnings=True, limit=100):
            service.show_warnings(run.model_dump())


def _set_variable(name: str, value: str | None) -> None:
    if value is None:
        os.environ.pop(name, None)
    else:
        os.environ[name] = value


@contextmanager
def _serving(worker: Worker, url: str, replays: bool, testing: Testing) -> Generator[Service, None, None]:
    service = Service(worker, Destination(url, worker.token, ""))
    service.testing, service.replays = testing, replays
    with ThreadPoolExecutor(1) as thread:
        ended = detached(thread.submit, lambda: asyncio.run(service.serve()))
        try:
            service.ready.result()
            yield service
        finally:
            service.stop()
        ended.result()

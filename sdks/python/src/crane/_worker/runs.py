"""Starts runs of a workflow. The coroutines here serve both kinds of connection."""

import asyncio
import concurrent.futures
import os
import threading
import uuid
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from datetime import datetime, timezone
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn, TypeVar

from pydantic import TypeAdapter
from pydantic_core import from_json

import crane

from .._client import changed_values, passes, recorded_requests, starter, transaction_requests
from .._compat import is_reused_key
from .._discovery.destination import Destination, destination_of
from .._engine import borders
from .._engine.identity import digest
from .._engine.options import with_durations
from .._engine.scope import Abandoned, current, running_loop
from .._engine.tries import current_try
from .._errors import ApiError, Error
from .._http.endpoint import path
from .._http.transfers import by_content
from .._http.transport import Remarks, Transport
from .._protocol import replay_worker
from .._serialization.values import duration, encode, present, start_time
from .._support.blocking import finish
from .._support.detached import in_thread
from .._workflow.remote import only_started
from . import child, run_keys, unserved
from .run_handles import RunHandle, SyncRunHandle
from .run_result import Outcome
from .service import Service, declarations_under_way, service_of, stop_at_signals
from .serving import serving, serving_async
from .terminal import mention_open_runs, say

if TYPE_CHECKING:
    from .._workflow.definition import Definition
    from .worker import Worker

T = TypeVar("T")

_Arguments = tuple[Any, ...]
_ADVICE = "pass plain data, a model or a dataclass, since the input of a run is stored"
# A worker waits for an unreachable node without end, but `start` must raise.
_DECLARING_SECONDS = 15
_OPTIONS = ("key", "labels", "priority", "budget", "timeout", "on_behalf_of", "delay", "at")


class _Key(NamedTuple):
    """The idempotency key of a new run, and the seed of its references."""

    sent: str
    seed: str | None = None


class _Input(NamedTuple):
    """The input of a new run, its digest, and the warning if it arrives changed."""

    data: bytes
    content: str
    change: str | None


class Launch:
    """A workflow with the options of its runs."""

    def __init__(self, worker: "Worker", definition: "Definition", options: Mapping[str, Any]) -> None:
        self.worker = worker
        self._definition = definition
        self.options = options

    @property
    def definition(self) -> "Definition":
        """The latest, since the module may have been executed again."""
        return self.worker.workflows.get(self._definition.name, self._definition)

    def run(self, args: _Arguments, kwargs: dict[str, Any]) -> Any:
        """Returns the result of a new run, or of the one that a killed process has left."""
        input = self._input(args, kwargs, waits=True)
        if self._only_serves():
            self._serve_and_exit()
        asked = datetime.now(timezone.utc)
        with serving(self.worker) as service:
            destination = service.ready.result()
            return finish(self._run(service, destination, destination.blocking, input, asked))

    async def run_async(self, args: _Arguments, kwargs: dict[str, Any]) -> Any:
        """Like `run`."""
        input = self._input(args, kwargs, waits=True)
        if self._only_serves():
            await self._serve_and_exit_async()
        asked = datetime.now(timezone.utc)
        async with serving_async(self.worker) as service:
            destination = await _ready(service)
            return await self._run(service, destination, destination.asynchronous, input, asked)

    def start(self, args: _Arguments, kwargs: dict[str, Any]) -> SyncRunHandle[Any]:
        """Returns the handle of a new run."""
        input = self._input(args, kwargs, waits=False)
        if self._only_serves() and not current.get():
            self._serve_and_exit()
        destination, key = self.destination(), self._key(input.content)
        if not (scope := recorded_requests.recording()):
            return SyncRunHandle(self, finish(self._start(destination, destination.blocking, input, key)))
        shown = self._shown(input.data)
        run_id = recorded_requests.block(
            scope, "start_run", shown, lambda: finish(self._start(destination, destination.blocking, input, key))
        )
        return SyncRunHandle(self, run_id)

    async def start_async(self, args: _Arguments, kwargs: dict[str, Any]) -> RunHandle[Any]:
        """Like `start`."""
        input = self._input(args, kwargs, waits=False)
        if self._only_serves() and not current.get():
            await self._serve_and_exit_async()
        destination = await self.destination_async()
        key = self._key(input.content)
        if not (scope := recorded_requests.recording()):
            return RunHandle(self, await self._start(destination, destination.asynchronous, input, key))
        shown = self._shown(input.data)
        run_id = await recorded_requests.wait(
            scope, "start_run", shown, lambda: self._start(destination, destination.asynchronous, input, key)
        )
        return RunHandle(self, run_id)

    def pass_request(
        self, input: Mapping[str, Any] | None, labels: Mapping[str, str] | None, person: str | None, *rest: Any
    ) -> bytes:
        """The body of the request for a chat pass, with the further arguments of `_passes.request`."""
        if unused := self.options.keys() - {"labels", "on_behalf_of"}:
            raise TypeError(
                f'"{min(unused)}" is not an option of a chat pass, which takes only labels and on_behalf_of; '
                "set a budget or a timeout in the workflow's decorator"
            )
        fixed, _ = self.definition.parameters.encode(dict(input or {}), _ADVICE)
        self._change(input or {})
        labels = {**(self.options.get("labels") or {}), **(labels or {})}
        person = self.options.get("on_behalf_of") if person is None else person
        return passes.request(self.definition.name, from_json(fixed), labels, person, *rest)

    async def chat_pass(self, destination: Destination, transport: Transport, body: bytes) -> "crane.ChatPass":
        """Returns a new pass."""
        return await self.once_declared(destination, transport, lambda: passes.send(transport, body))

    def input_of_schedule(self, input: Mapping[str, Any] | None) -> tuple[bytes, str | None]:
        """The JSON of the arguments that a schedule gives its runs, and the warning if they arrive changed."""
        if not isinstance(input, Mapping | None):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(f'invalid input {input!r} of a schedule; give the arguments by name, as in {{"user": 7}}')
        parameters = self.definition.parameters
        given = parameters.bind((), dict(input or {}))
        return parameters.encode(given, _ADVICE)[0], self._change(given)

    def destination(self) -> Destination:
        """Where the worker is served, or would be."""
        service = service_of(self.worker)
        return (service and service.destination) or destination_of(self.worker, embeds=True)

    async def destination_async(self) -> Destination:
        """Like `place`."""
        service = service_of(self.worker)
        return await _ready(service) if service else await in_thread(self.destination)

    def refuse_waiting(self) -> None:
        """Raises if a run is about to wait for a turn of a thread."""
        if self.definition.has_thread and starter.running_task():
            raise only_started(self.definition.name)

    def _input(self, args: _Arguments, kwargs: dict[str, Any], waits: bool) -> _Input:
        name = self.definition.name
        child.refuse_run(name)
        if waits:
            self.refuse_waiting()
        if waits and (scope := current.get()) and not scope.call:
            raise RuntimeError(f"a workflow cannot wait for a run; call {name}(...) directly instead of its .run(...)")
        if replay_worker.is_active() and (scope := current.get()) and not recorded_requests.recording():
            problem = f'a replay cannot start a run of "{name}"; start it in a step, which a replay does not repeat'
            with scope.attempt.host.lock:
                scope.attempt.fail(Error(problem))
            raise Abandoned
        if unused := self.options.keys() - set(_OPTIONS):
            raise TypeError(f'"{min(unused)}" is not an option of a run; use {", ".join(_OPTIONS[:-1])} or at')
        parameters = self.definition.parameters
        input, hashed = parameters.encode(given := parameters.bind(args, kwargs), _ADVICE)
        return _Input(input, digest("", name.encode(), by_content(hashed)), self._change(given))

    def _change(self, given: Mapping[str, Any]) -> str | None:
        definition = self.definition
        if "changed_value" in definition.quiet:
            return None
        return changed_values.reported(borders.input_change(definition.returns.what, given, definition.hint))

    def _shown(self, input: bytes) -> dict[str, Any]:
        """The input of the call with which a workflow starts a run."""
        return present(workflow=self.definition.name, input=from_json(input), key=self.options.get("key"))

    def _body(self, input: bytes, group: str | None, labels: Mapping[str, str] | None = None) -> bytes:
        budget, timeout = self.options.get("budget"), self.options.get("timeout")
        members = present(
            workflow=self.definition.name,
            labels=labels or self.options.get("labels"),
            priority=self.options.get("priority"),
            on_behalf_of=self.options.get("on_behalf_of"),
            budget=budget and with_durations(budget, "time"),
            timeout=timeout and duration(timeout),
            # A turn may have to wait for one that another script has left open.
            worker_group=None if self.definition.has_thread else group,
            **start_time(self.options.get("delay"), self.options.get("at")),
        )
        return b'%b,"input":%b}' % (encode(members)[:-1], input)

    def _key(self, content: str) -> _Key:
        """Every request has a key, so that it can be repeated. In a workflow, a replay has the same one."""
        key = self.options.get("key")
        if current_try.get():
            of_try = transaction_requests.start_key(content, from_json(self._body(b"{}", None)), key)
            if of_try and not key:
                return _Key(of_try, starter.seed(b"", of_try))
        if key:
            return _Key(run_keys.sent_key(key), starter.seed(b"", key))
        if scope := current.get():
            key = scope.next_id(digest(scope.key, b"run", content.encode()))
            return _Key(key, starter.seed(content.encode(), None, key.rpartition(".")[2]))
        return _Key(uuid.uuid4().hex, starter.seed(content.encode(), None))

    async def _start(self, destination: Destination, transport: Transport, input: _Input, key: _Key) -> str:
        run = await self.once_declared(destination, transport, lambda: self._submit(transport, "", input, None, key))
        return run["run_id"]

    async def once_declared(
        self, destination: Destination, transport: Transport, send: Callable[[], Awaitable[T]]
    ) -> T:
        """Sends a request that names the workflow, which the server may not know yet."""
        service = service_of(self.worker)
        is_declared = service is not None and service.ready.done()
        if not is_declared and (destination.node or (service and service.is_renewing)):
            # An earlier definition that is still on its way would replace this one.
            if earlier := declarations_under_way(self.worker):
                if transport is destination.blocking:
                    concurrent.futures.wait(earlier, _DECLARING_SECONDS)
                else:
                    await asyncio.wait([asyncio.wrap_future(one) for one in earlier], timeout=_DECLARING_SECONDS)
            is_declared = await self._declare(transport)
        try:
            response = await send()
        except ApiError as error:
            # A program that only starts runs may be older than the workers, so it replaces no declaration.
            if is_declared or error.status not in (400, 404, 422) or not await self._ensure_declared(transport):
                raise
            response = await send()
        if destination.node and not service and not current.get():
            unserved.doubt(self.worker, self.definition.name, destination)
        return response

    async def _submit(
        self, transport: Transport, query: str, input: _Input, group: str | None, key: _Key, is_noted: bool = False
    ) -> dict[str, Any]:
        short = f"/runs{query}{'&' if query else '?'}view=summary"
        sent, seed = key

        async def send(labels: Mapping[str, str] | None) -> bytes:
            body = self._body(input.data, group, labels)
            headers: dict[str, Any] = {"key": sent, "seed": seed, "remarks": Remarks(input.change)}
            summary = await transport.request_if_known("view", "POST", short, body, **headers)
            return summary or (await transport.request("POST", f"/runs{query}", body, **headers))[0]

        try:
            run = await starter.start(transport, send, self.options.get("labels"), sent, bool(self.options.get("key")))
            return from_json(run)
        except ApiError as error:
            # The program has uploaded the same files again, and they have got new ids.
            if (
                error.status == 409
                and is_noted
                and b'"$file"' in input.data
                and (run_id := error.details.get("run_id"))
            ):
                return from_json((await transport.request("GET", path("runs", run_id) + "?view=summary"))[0])
            # The server names a header that the caller has never seen.
            if is_reused_key(error) and (given := self.options.get("key")):
                error.detail = (
                    f'the key "{given}" belongs to a run with another workflow, other arguments or other options; '
                    "repeat that call exactly, or use a new key"
                )
            # The server sees only the JSON, which has no number where the caller has given infinity.
            if error.status == 422 and input.change:
                error.detail += f"; {input.change}"
            raise

    async def _ensure_declared(self, transport: Transport) -> bool:
        """Returns whether the workflow is declared now. Another caller may have done that since the refusal."""
        try:
            await transport.request("GET", path("tools", self.definition.name))
        except ApiError as error:
            with suppress(ApiError):
                return error.status == 404 and await self._declare(transport)
            return False
        return True

    async def _declare(self, transport: Transport) -> bool:
        declaration = encode(self.definition.declaration)
        await transport.request("PUT", path("tools", self.definition.name), declaration, repeat="always")
        return True

    async def _run(
        self,
        service: Service,
        destination: Destination,
        transport: Transport,
        input: _Input,
        asked: datetime,
    ) -> Any:
        name = self.definition.name
        if name not in service.workflows:
            raise RuntimeError(
                f'"{name}" is no longer a workflow, since its module or cell was executed again; '
                "import or define it again"
            )
        # A web application must not answer a request with the run of one that it had before a restart.
        has_key = self.options.get("key") or current.get() or current_try.get()
        node = destination.node if service.is_implicit and not has_key else None
        # A key belongs to one request, so other labels or another budget make another note.
        noted = digest(input.content, self._body(b"{}", None), b"")
        key = _Key(node.note(name, noted)) if node else self._key(input.content)
        with Outcome(self.definition, service, destination, transport) as outcome:
            # A run that is joined says so before its steps write anything.
            may_join = node is not None and node.is_resumed
            outcome.is_noted = node is not None and not self.definition.has_thread
            query = "" if may_join else "?wait=200ms" if outcome.is_attended else "?wait=10s"
            try:
                run = await self._submit(transport, query, input, destination.group, key, is_noted=node is not None)
                while node and may_join and await self._is_past(transport, run, asked):
                    run = await self._submit(
                        transport, query, input, destination.group, _Key(node.note(name, noted)), is_noted=True
                    )
                if node and may_join and _time(run["created_at"]) < node.since:
                    state = "has ended" if run["status"] in Outcome.ENDS else "continues"
                    say(f"crane: joining run {run['run_id']} of {name} from an interrupted start; it {state}\n")
                    node.mentioned.add(run["run_id"])
                elif may_join:
                    await mention_open_runs(name, service, destination, transport)
                return await outcome.of(run)
            except KeyboardInterrupt:
                advice = "; start the program again to continue it" if node else ""
                say(f"\ncrane: the run of {name} stays open{advice}\n")
                raise

    async def _is_past(self, transport: Transport, run: dict[str, Any], asked: datetime) -> bool:
        """Whether a call of `run` at this time makes a new run in place of a noted one."""
        if self.definition.has_thread:
            # A repeated text may be a new message. But the worker of this call may have ended an open turn by now.
            return run["status"] in Outcome.ENDS and _time(run["completed_at"]) < asked
        return await _is_given_up(transport, run)

    def _only_serves(self) -> bool:
        """Whether Crane has started this program as a worker. A replay worker starts no run at any level."""
        return replay_worker.is_active() or (self._is_top() and os.environ.get("CRANE_WORK") == "1")

    def _is_top(self) -> bool:
        return threading.current_thread() is threading.main_thread() and not service_of(self.worker)

    def _serve_and_exit(self) -> NoReturn:
        if self._is_top() and not (running_loop() and replay_worker.is_active()):
            self.worker.run()
            _exit(None)
        with serving(self.worker) as service:
            service.ended.result()
        _exit(service.error)

    async def _serve_and_exit_async(self) -> NoReturn:
        if self._is_top():
            stop_at_signals(self.worker)
            await self.worker.serve()
            _exit(None)
        async with serving_async(self.worker) as service:
            await asyncio.wrap_future(service.ended)
        _exit(service.error)


def _time(text: str) -> datetime:
    return TypeAdapter(datetime).validate_python(text)


async def _is_given_up(transport: Transport, run: dict[str, Any]) -> bool:
    """Whether a run has failed with an unknown outcome, and a person has marked it as checked."""
    if run["status"] != "failed":
        return False
    return bool(from_json((await transport.request("GET", path("runs", run["run_id"])))[0]).get("outcomes_checked"))


def _exit(error: Exception | None) -> NoReturn:
    """The code behind a `run` expects a result, which a worker does not have."""
    if error:
        raise error
    raise SystemExit(0)


async def _ready(service: Service) -> Destination:
    return service.ready.result() if service.ready.done() else await asyncio.wrap_future(service.ready)

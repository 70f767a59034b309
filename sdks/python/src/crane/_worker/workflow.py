"""A function as a workflow: its declaration, calls of it from other workflows, and the ways to start a run of it."""

import functools
import inspect
from collections.abc import Callable, Coroutine, Mapping, Sequence
from datetime import datetime
from typing import (
    TYPE_CHECKING,
    Any,
    Concatenate,
    Generic,
    Literal,
    ParamSpec,
    Protocol,
    TypedDict,
    TypeVar,
    get_args,
    overload,
)

import crane

from .._client.passes import Names, names
from .._client.thread_handles import SyncThreadHandle, ThreadHandle
from .._engine.attempt import Attempt
from .._engine.options import CallOptions, check, with_durations
from .._engine.recorded_errors import hide_frames
from .._engine.recorded_outputs import Returns
from .._engine.scope import current
from .._engine.warnings import Kind
from .._http.channel import finish
from .._serialization.values import Duration, Priority, present, start_time
from .._support import frames
from .._workflow import flow, sync_flow
from .._workflow.remote import Remote
from .._workflow.tool import Tool
from .run_handles import RunHandle, SyncRunHandle
from .runs import Launch

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from .._http.transport import Transport
    from .worker import Worker

P = ParamSpec("P")
Q = ParamSpec("Q")
R = TypeVar("R", covariant=True)
T = TypeVar("T")

_Async = Coroutine[Any, Any, T]
_FLOWS = (flow.Flow, sync_flow.Flow)
_ONLY_FOR_RUNS = {"key", "labels", "priority", "delay", "at"}


class _HookChecks(TypedDict):
    verify: Literal["standard", "stripe", "github", "slack"] | Mapping[str, str]
    """How requests are signed: one of the named schemes, or `{"hmac": HEADER}`."""
    secrets: Sequence[str]
    """Names from `[secrets]` in crane.toml. Each must have the workflow's name in its `hooks`."""


class Hook(_HookChecks, total=False):
    """A webhook at `POST /hooks/NAME`, as in plans. Its expressions see `body` and `headers`."""

    when: str
    """A request for which this expression is false starts no run."""
    key: str
    """Requests with the same key start one run. Default: the sender's id of the event, or the hash of the body."""
    input: Mapping[str, Any] | str
    """The workflow's arguments. Default: the body."""
    labels: Mapping[str, str]


class _ThreadKey(TypedDict):
    key: str
    """Which thread a run belongs to, as in "${input.customer}"."""


class ThreadSettings(_ThreadKey, total=False):
    """Makes each run a turn of a thread. Turns run one after the other, and hand on a state."""

    name: str
    """Workflows with the same name here share their threads. Default: the workflow's name."""
    keep: Duration
    """How long a thread stays after its last turn. Default: 30 days."""
    overflow: Literal["queue", "cancel_running", "refuse"]
    """What a message does while a turn runs. Default: it queues."""
    confirm: Names
    """The calls whose approvals a chat page may be allowed to answer."""


class WorkflowSettings(TypedDict, total=False):
    """The settings of a workflow."""

    name: str
    """Default: the function's name."""
    description: str
    """Default: the function's docstring."""
    strict: bool
    """Whether every new call holds the run while a replay has left out a recorded one. Default: false."""
    match: Literal["conversation", "clock", "exact"]
    """When a replay's request to a model gets the recorded answer: also if a new code version has edited its prompt
    (the default), also if the current time in it differs, or only if it is the same."""
    quiet: Sequence[Kind]
    """The kinds of warnings that its runs do not get."""
    schedule: str | Mapping[str, Any]
    """When runs start: a cron pattern, or a schedule as in plans, such as `{"every": "15m"}`."""
    hook: Hook
    """Lets a signed webhook start runs: `{"verify": "stripe", "secrets": ["STRIPE"]}`."""
    concurrency: Mapping[str, Any]
    """How many runs with one key may be active, as in plans: `{"key": "${input.customer}", "limit": 1}`."""
    thread: ThreadSettings
    """Makes its runs the turns of threads: `{"key": "${input.customer}"}`. It excludes `concurrency`."""
    budget: Mapping[str, float | str]
    """What a run may use, such as `{"usd": 1}`."""
    timeout: Duration
    """How long the whole workflow may take. Default: no limit."""
    lease: Duration
    """How long the worker may be silent before another one continues its runs. Default: 15 s; at least 3 s."""


class RunOptions(CallOptions, total=False):
    """The options here are for runs, `budget` and `timeout` for runs and calls, and the others for calls."""

    key: str
    """An idempotency key: the same key gives the same run."""
    labels: Mapping[str, str]
    priority: Priority
    delay: Duration
    """How long the run waits before it starts."""
    at: datetime
    """When it starts, with a time zone."""


class Definition(Tool[..., Any]):
    """A workflow as the worker declares it. Its input and output are checked and written like those of a tool."""

    kind = "workflow"

    def __init__(self, function: Callable[..., Any], settings: Mapping[str, Any]) -> None:
        own = with_durations(present(**settings), "timeout", "lease")
        name, outer = own.pop("name", None), {key: own.pop(key) for key in ("description", "lease") if key in own}
        if (match := own.pop("match", "conversation")) not in ("conversation", "clock", "exact"):
            raise ValueError(f'invalid match "{match}" of a workflow; use "conversation", "clock" or "exact"')
        self.match: str = match
        self.is_strict: bool = bool(own.get("strict"))
        self.quiet: Sequence[str] = _checked_kinds(own.get("quiet", ()))
        if schedule := own.get("schedule"):
            schedule = {"cron": schedule} if isinstance(schedule, str) else schedule
            own["schedule"] = with_durations(schedule, "every", "jitter", "catch_up_window")
        if "budget" in own:
            own["budget"] = with_durations(own["budget"], "time")
        if "thread" in own:
            own["thread"] = _checked_thread(own["thread"])
        super().__init__(function, name, outer | {"workflow": own})
        self.has_thread = "thread" in own
        self.thread_name: str = own.get("thread", {}).get("name", self.name)
        self.returns = Returns(f'workflow "{self.name}"', self.output)
        frames.adopt(function)
        self.takes_context = bool(self._contexts)
        if self.is_generator:
            raise TypeError(f'workflow "{self.name}" is a generator; return its result, and log with ctx.logger')
        if self.is_unbound_method:
            raise TypeError(
                f'workflow "{self.name}" is a method without an object; use worker.workflow(shop.{self.name})'
            )

    def enter(self, attempt: Attempt) -> Any:
        """Calls the function with the input of a task."""
        context: Any = (flow.Flow if self.is_async else sync_flow.Flow)(attempt)
        return self.invoke(attempt.task["input"], context)

    def _is_context(self, parameter: inspect.Parameter, hint: Any) -> bool:
        if super()._is_context(parameter, hint):
            raise TypeError(
                f'parameter "{parameter.name}" of workflow "{self.name}" is a crane.Context, which is for tools; '
                "use crane.Flow, or crane.sync.Flow without `async`"
            )
        return hint in _FLOWS or (parameter.name == "ctx" and hint is Any)

    def _problems(self) -> list[str]:
        return [] if self.is_unbound_method else super()._problems()


def _checked_thread(thread: Any) -> dict[str, Any]:
    if not hasattr(thread, "keys") or "key" not in thread:
        raise TypeError(f'invalid thread {thread!r} of a workflow; use {{"key": "${{input.NAME}}"}}')
    check(thread, ThreadSettings, "the thread of a workflow")
    if thread.get("overflow") not in (None, "queue", "cancel_running", "refuse"):
        raise ValueError(f"invalid overflow {thread['overflow']!r} of a thread; use queue, cancel_running or refuse")
    confirm = names(thread.get("confirm"), "confirm of a thread")
    return with_durations(present(**{**thread, "confirm": confirm}), "keep")


def _checked_kinds(kinds: Sequence[str]) -> Sequence[str]:
    if not isinstance(kinds, list | tuple) or not all(kind in get_args(Kind) for kind in kinds):
        raise ValueError(f"invalid quiet {kinds!r} of a workflow; use a list of {', '.join(get_args(Kind))}")
    return kinds


class Workflow(Generic[P, R]):
    """A durable function. `run` and `start` make a run of it, and other workflows call it like a function."""

    def __init__(self, worker: "Worker", remote: Remote, definition: Definition, options: Mapping[str, Any]) -> None:
        functools.update_wrapper(self, definition.function, updated=())
        self.name = definition.name
        self.function = definition.function
        """The plain function."""
        self.remote = remote
        self._launch = Launch(worker, definition, options)

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R:
        if scope := current.get():
            if unused := self._launch.options.keys() & _ONLY_FOR_RUNS:
                raise TypeError(f'"{min(unused)}" is an option of a run; to start one, use {self.name}.start(...)')
            return self.remote.call(scope, args, kwargs)
        raise RuntimeError(
            f'workflow "{self.name}" is called outside of a workflow; use {self.name}.run(...), '
            f"or `await {self.name}.run_async(...)` in async code"
        )

    def options(self, **options: "Unpack[RunOptions]") -> "Workflow[P, R]":
        """Returns the same workflow with options for its runs or its calls."""
        check(options, RunOptions, f'workflow "{self.name}"')
        launch = self._launch
        start_time(options.get("delay"), options.get("at"))
        remote = self.remote.with_options({key: one for key, one in options.items() if key not in _ONLY_FOR_RUNS})
        return Workflow(launch.worker, remote, launch.definition, {**launch.options, **options})

    @overload
    def run(self: "Workflow[Q, _Async[T]]", /, *args: Q.args, **kwargs: Q.kwargs) -> T: ...
    @overload
    def run(self, /, *args: P.args, **kwargs: P.kwargs) -> R: ...
    def run(self, /, *args: Any, **kwargs: Any) -> Any:
        """Makes a run, serves the worker until it has ended, and returns its result or raises its error.

        Without a server, the same call in a program that was killed and started again continues the same run.
        """
        try:
            return self._launch.run(args, kwargs)
        except BaseException as error:
            hide_frames(error)
            raise error

    @overload
    async def run_async(self: "Workflow[Q, _Async[T]]", /, *args: Q.args, **kwargs: Q.kwargs) -> T: ...
    @overload
    async def run_async(self, /, *args: P.args, **kwargs: P.kwargs) -> R: ...
    async def run_async(self, /, *args: Any, **kwargs: Any) -> Any:
        """Like `run`, on the running event loop."""
        try:
            return await self._launch.run_async(args, kwargs)
        except Exception as error:
            hide_frames(error)
            raise error

    @overload
    def start(self: "Workflow[Q, _Async[T]]", /, *args: Q.args, **kwargs: Q.kwargs) -> SyncRunHandle[T]: ...
    @overload
    def start(self, /, *args: P.args, **kwargs: P.kwargs) -> SyncRunHandle[R]: ...
    def start(self, /, *args: Any, **kwargs: Any) -> SyncRunHandle[Any]:
        """Makes a run, and returns when that is on disk. Any worker that serves the workflow carries it out."""
        return self._launch.start(args, kwargs)

    @overload
    async def start_async(self: "Workflow[Q, _Async[T]]", /, *args: Q.args, **kwargs: Q.kwargs) -> RunHandle[T]: ...
    @overload
    async def start_async(self, /, *args: P.args, **kwargs: P.kwargs) -> RunHandle[R]: ...
    async def start_async(self, /, *args: Any, **kwargs: Any) -> RunHandle[Any]:
        """Like `start`, on the running event loop."""
        return await self._launch.start_async(args, kwargs)

    @overload
    def handle(self: "Workflow[..., _Async[T]]", run_id: str) -> SyncRunHandle[T]: ...
    @overload
    def handle(self, run_id: str) -> SyncRunHandle[R]: ...
    def handle(self, run_id: str) -> SyncRunHandle[Any]:
        """Returns the handle of an existing run of this workflow."""
        return SyncRunHandle(self._launch, run_id)

    @overload
    def handle_async(self: "Workflow[..., _Async[T]]", run_id: str) -> RunHandle[T]: ...
    @overload
    def handle_async(self, run_id: str) -> RunHandle[R]: ...
    def handle_async(self, run_id: str) -> RunHandle[Any]:
        """Like `handle`, with methods to await."""
        return RunHandle(self._launch, run_id)

    def thread(self, key: str | int, *, tenant: str | None = None) -> SyncThreadHandle:
        """Returns the handle of this workflow's thread with a key."""

        async def connect() -> "Transport":
            return self._launch.place().blocking

        return SyncThreadHandle(ThreadHandle(connect, self._thread_name(), key, tenant, blocks=True))

    def thread_async(self, key: str | int, *, tenant: str | None = None) -> ThreadHandle:
        """Like `thread`, with methods to await."""

        async def connect() -> "Transport":
            return (await self._launch.place_async()).asynchronous

        return ThreadHandle(connect, self._thread_name(), key, tenant, blocks=False)

    async def chat_pass(
        self,
        *,
        input: Mapping[str, Any] | None = None,
        labels: Mapping[str, str] | None = None,
        ttl: Duration | None = None,
        steps: Names | None = None,
        tools: Names | None = None,
        confirm: Names | None = None,
        regenerate: bool = False,
    ) -> "crane.ChatPass":
        """Returns a pass by which a browser chats with one thread, for `ttl` (15 minutes; at most 24 h).

        `input` has all arguments but `text` and `files`, and `labels` are those of each turn. The page can neither read
        nor change them. It sees the text of `steps`, by default that of the model calls outside of every step, and the
        calls in `tools`. It may answer the approvals in `confirm`, which the workflow's `thread` must list too. With
        `regenerate`, it may replace the latest turn.
        """
        body = self._launch.pass_request(input, labels, ttl, steps, tools, confirm, regenerate)
        place = await self._launch.place_async()
        return await self._launch.chat_pass(place, place.asynchronous, body)

    def chat_pass_sync(
        self,
        *,
        input: Mapping[str, Any] | None = None,
        labels: Mapping[str, str] | None = None,
        ttl: Duration | None = None,
        steps: Names | None = None,
        tools: Names | None = None,
        confirm: Names | None = None,
        regenerate: bool = False,
    ) -> "crane.ChatPass":
        """Like `chat_pass`, for code without asyncio."""
        body = self._launch.pass_request(input, labels, ttl, steps, tools, confirm, regenerate)
        place = self._launch.place()
        return finish(self._launch.chat_pass(place, place.blocking, body))

    def _thread_name(self) -> str:
        if not (definition := self._launch.definition).has_thread:
            raise TypeError(f'workflow "{self.name}" has no threads; declare it with thread={{"key": ...}}')
        return definition.thread_name


class Decorator(Protocol):
    """`@worker.workflow(...)` with its settings. Callers of the workflow do not pass `ctx`."""

    @overload
    def __call__(self, function: Callable[Concatenate[flow.Flow, P], T], /) -> Workflow[P, T]: ...
    @overload
    def __call__(self, function: Callable[Concatenate[sync_flow.Flow, P], T], /) -> Workflow[P, T]: ...
    @overload
    def __call__(self, function: Callable[P, T], /) -> Workflow[P, T]: ...

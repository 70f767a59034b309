"""A function as a workflow: its settings and its declaration. Nothing here uses the network."""

import inspect
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Literal, TypedDict, get_args

from .._engine import borders
from .._engine.attempt import Attempt
from .._engine.options import Names, check, names, with_durations
from .._engine.recorded_outputs import Returns
from .._engine.warnings import Kind, log
from .._serialization.values import Duration, duration, present, seconds
from .._support import frames
from .._support.callables import Described
from . import flow, sync_flow
from .tool import Tool

_FLOWS = (flow.Flow, sync_flow.Flow)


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
    """The name by which runs and lists know the workflow. Default: the function's name."""
    description: str
    """What the workflow does. Default: the function's docstring."""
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
    concurrency: str | Mapping[str, Any]
    """The name of a parameter, such as "customer": runs with the same value run one at a time. The long form is
    `{"key": "${input.customer}", "limit": 1}`."""
    thread: str | ThreadSettings
    """The name of a parameter, such as "customer": runs with the same value are the turns of one thread. The long form
    is `{"key": "${input.customer}"}`. A workflow cannot have both `thread` and `concurrency`."""
    budget: Mapping[str, float | str]
    """What a run may use, such as `{"usd": 1}`."""
    timeout: Duration
    """How long the whole workflow may take. Default: no limit."""
    outage: Duration
    """How long a run waits for a provider of models that is down, such as "15m". Default: it does not wait."""
    lease: Duration
    """How long the worker may be silent before another one continues its runs. Default: 15 s; at least 3 s."""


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
        if "outage" in own:
            own["outage"] = _checked_outage(own["outage"])
        for setting, more in (("thread", {}), ("concurrency", {"limit": 1})):
            if isinstance(own.get(setting), str):
                own[setting] = {"key": _key_of(function, setting, own[setting]), **more}
        if "thread" in own:
            own["thread"] = _checked_thread(own["thread"])
        super().__init__(function, name, outer | {"workflow": own})
        self._warn_of_constant_key(own.get("thread") or own.get("concurrency"))
        self.has_thread = "thread" in own
        self.thread_name: str = own.get("thread", {}).get("name", self.name)
        self.returns = Returns(f'workflow "{self.name}"', self.output)
        self._warn_of_changed_input(dict[str, Any](own.get("schedule") or ()).get("input"))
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

    def _warn_of_constant_key(self, line: Any) -> None:
        key = str(line.get("key")) if hasattr(line, "get") else ""
        if "${" in key or "constant_key" in self.quiet:
            return
        for advice in _advice_on_key(key, list(self.declaration["input_schema"].get("properties", ()))):
            problem = f'the key "{key}" has no expression, so all runs share it; {advice}'
            log.warning(
                'workflow "%s" at %s has the warning constant_key: %s', self.name, frames.users_place(), problem
            )

    def _warn_of_changed_input(self, input: Any) -> None:
        """The node makes the runs of a schedule, so no request of this program could carry their warning."""
        is_wanted = hasattr(input, "items") and "changed_value" not in self.quiet
        if is_wanted and (change := borders.input_change(self.returns.what, input, self.hint)):
            log.warning("the schedule at %s has the warning changed_value: %s", frames.users_place(), change)

    def _is_context(self, parameter: inspect.Parameter, hint: Any) -> bool:
        if super()._is_context(parameter, hint):
            raise TypeError(
                f'parameter "{parameter.name}" of workflow "{self.name}" is a crane.Context, which is for tools; '
                "use crane.Flow, or crane.sync.Flow without `async`"
            )
        return hint in _FLOWS or (parameter.name == "ctx" and hint is Any)

    def _problems(self) -> list[str]:
        return [] if self.is_unbound_method else super()._problems()


def _advice_on_key(key: str, parameters: list[str]) -> Iterator[str]:
    """What to change in a key without an expression that spells a parameter, or has any other name in braces."""
    for name in parameters:
        if re.search(rf"^{re.escape(name)}(\.[\w.]+)?$|([{{$] *|\binput\.){re.escape(name)}\b", key):
            yield f"write ${{input.{name}}} in it"
    for name in re.findall(r"\{ *(?:input\.)?(\w+)[\w.]* *\}", key):
        if name not in parameters:
            known = ", ".join(parameters) or "it has none"
            yield f'"{name}" is not a parameter, so write ${{input.NAME}} with one of them ({known})'


def _key_of(function: Callable[..., Any], setting: str, parameter: str) -> str:
    """The expression for the value of a parameter."""
    known = [one.name for one in Described(function).parameters if one.name != "ctx"]
    if parameter not in known:
        raise TypeError(
            f'invalid {setting} {parameter!r} of a workflow; use {{"key": "${{input.NAME}}"}}, or the name of one of '
            f"its parameters ({', '.join(known) or 'it has none'})"
        )
    return f"${{input.{parameter}}}"


def _checked_thread(thread: Any) -> dict[str, Any]:
    if not hasattr(thread, "keys") or "key" not in thread:
        raise TypeError(f'invalid thread {thread!r} of a workflow; use {{"key": "${{input.NAME}}"}}')
    check(thread, ThreadSettings, "the thread of a workflow")
    if thread.get("overflow") not in (None, "queue", "cancel_running", "refuse"):
        raise ValueError(f"invalid overflow {thread['overflow']!r} of a thread; use queue, cancel_running or refuse")
    confirm = names(thread.get("confirm"), "confirm of a thread")
    return with_durations(present(**{**thread, "confirm": confirm}), "keep")


def _checked_outage(outage: Duration) -> str:
    if isinstance(outage, bool) or seconds(outage) < 1:
        raise ValueError(f'invalid outage {outage!r} of a workflow; use a duration of at least 1s, such as "15m"')
    return duration(outage)


def _checked_kinds(kinds: Sequence[str]) -> Sequence[str]:
    if not isinstance(kinds, list | tuple) or not all(kind in get_args(Kind) for kind in kinds):
        raise ValueError(f"invalid quiet {kinds!r} of a workflow; use a list of {', '.join(get_args(Kind))}")
    return kinds

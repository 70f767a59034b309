"""`crane.Approve`, and the forms in which the node gets it: evaluated for one call, or as a rule for all of a tool."""

import contextvars
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, cast

from .._http.transfers import tool_task
from .._protocol.tool_context import Context, running_context
from .._protocol.verdicts import describe
from .._serialization.frameworks import Supplied
from .._serialization.values import Duration, duration, present, seconds
from .._support.callables import ByName, OfArguments
from .identity import Parameters
from .non_finite import has_nan
from .scope import Scope, current
from .warnings import misused, warn

_COMPUTED = ("when", "text", "files")


@dataclass(frozen=True, kw_only=True)
class Approve:
    """The approval that a call waits for, as the option `approve` of a step, a tool or an agent's tool.

    For a step or a single call, `when`, `text` and `files` may be functions of the arguments that they name. For a tool
    the node evaluates them, so they are expressions such as "${input.cents > 50000}".
    """

    when: OfArguments[bool] | str | bool | None = None
    """Which calls ask. Only `False` skips the question, and not if the condition has got NaN."""
    text: OfArguments[str] | str | None = None
    """The question. The person sees the arguments beside it."""
    files: OfArguments[object] | Sequence[object] | str | None = None
    """Files that the person sees too."""
    groups: Sequence[str] | None = None
    """Only somebody in one of these groups may decide."""
    not_submitter: bool = False
    """Excludes whoever has started the run, and the person on whose behalf it runs."""
    timeout: Duration | None = None
    """How long the question waits. After that the call is not made, and raises `Expired`."""

    def __post_init__(self) -> None:
        for name, kinds, advice in (
            ("when", (str, bool), "a function that returns a bool, or for a tool an expression"),
            ("text", (str,), "a string, or a function that returns one"),
            ("files", (str, list, tuple), "a list of files, or a function that returns one"),
        ):
            if not ((value := getattr(self, name)) is None or callable(value) or isinstance(value, kinds)):
                raise TypeError(f"invalid {name} {value!r} of an approval; use {advice}")
        deciders(self.groups, self.not_submitter)
        if self.timeout is not None:
            seconds(self.timeout)


def deciders(groups: Any, not_submitter: object) -> dict[str, object]:
    """Who may decide, in the form of the API. A mistake must not leave an approval open to everybody."""
    names: list[object] = [*groups] if hasattr(groups, "__len__") and not isinstance(groups, str) else []
    if groups is not None and not (names and all(isinstance(one, str) and one for one in names)):
        raise TypeError(f'invalid groups {groups!r} of an approval; use one or more names, as in ["finance"]')
    if not isinstance(not_submitter, bool):
        raise TypeError(f"invalid not_submitter {not_submitter!r} of an approval; use True or False")
    return present(groups=names or None, not_submitter=not_submitter or None)


class Rule(dict[str, object]):
    """An `Approve` whose expressions the node evaluates for each call."""


def declared(approve: Approve, what: str) -> Rule:
    """The rule in a tool's declaration, or in its entry for an agent."""
    for name in _COMPUTED:
        if callable(getattr(approve, name)):
            raise TypeError(
                f"`{name}` in the approval of {what} is a function, which the node cannot run; use an expression, "
                'as in when="${input.cents > 50000}" or text="Pay ${input.cents} cents?"'
            )
    when = {True: None, False: "${false}"}[approve.when] if isinstance(approve.when, bool) else approve.when
    return Rule(_fixed(approve) | present(when=when))


class Question:
    """An `Approve` among the options of calls of `what`."""

    def __init__(self, approve: Approve, what: str) -> None:
        for name in ("when", "files"):
            if isinstance(getattr(approve, name), str):
                raise TypeError(
                    f"`{name}` in the approval of {what} is an expression, which only @crane.tool and for_agent take; "
                    "use a function of the arguments, as in when=lambda cents: cents > 50_000"
                )
        self._is_off = approve.when is False
        self.fixed = _fixed(approve)
        """The part that is the same for all calls."""
        self._functions = {
            name: ByName(function, f"`{name}` in the approval of {what}")
            for name in _COMPUTED
            if callable(function := getattr(approve, name))
        }
        for function in self._functions.values():
            if function.described.is_async:
                raise TypeError(f"{function.what} is async; await what it needs before, and pass that as an argument")

    def check(self, parameters: Parameters) -> None:
        """Raises `TypeError` if a function names an argument that the calls do not have."""
        for function in () if parameters.rest else self._functions.values():
            function.check(parameters.names)

    def option(self, scope: Scope, digest: str, arguments: Mapping[str, Any]) -> dict[str, object] | None:
        """The option `approve` of the next call with this digest. `None` if it needs no approval."""
        if self._is_off:
            return None
        if not self._functions or _has_completed(scope, digest):
            return self.fixed
        plain = {name: one.context if type(one) is Supplied else one for name, one in arguments.items()}
        return contextvars.copy_context().run(self._evaluate, scope, plain)

    def _evaluate(self, scope: Scope, arguments: Mapping[str, Any]) -> dict[str, object] | None:
        _leave(scope)
        when, text, files = map(self._functions.get, _COMPUTED)
        if when:
            try:
                # Every comparison with NaN is false, so such a `False` says nothing.
                if when.call(arguments) is False and not has_nan(when.among(arguments)):
                    return None
            except Exception as error:
                warn(
                    scope,
                    "misuse",
                    f"{when.what} raised {describe(error)}, so the call asks for approval; "
                    "fix that function so that it returns True or False",
                )
        option = dict(self.fixed)
        if text:
            option["text"] = sentence = text.call(arguments)
            if not isinstance(sentence, str):
                raise misused(TypeError(f"{text.what} returned {sentence!r}; return a string"), scope)
        if files:
            shown = files.call(arguments)
            listed = cast(Sequence[object], shown) if isinstance(shown, list | tuple) else [shown]
            option["files"] = [one for one in listed if one is not None]
        return option


def _fixed(approve: Approve) -> dict[str, object]:
    given = present(text=approve.text, files=approve.files)
    given |= present(timeout=None if approve.timeout is None else duration(approve.timeout))
    plain = {name: value for name, value in given.items() if not callable(value)}
    return plain | deciders(approve.groups, approve.not_submitter)


def _has_completed(scope: Scope, digest: str) -> bool:
    """Whether the record will answer the call. It has no id yet, and equal ones may be prepared before any is made."""
    counter, counts = f"{digest}/approve", scope.counts
    with scope.attempt.host.lock:
        counts[counter] = number = max(counts.get(counter, 0), counts.get(digest, 0)) + 1
        item = scope.attempt.record.unreached.get(f"{digest}.{number}", {})
    return "seq" in item and "error" not in item


def _leave(scope: Scope) -> None:
    """A replay may skip the functions, so they record nothing. They see the run as a tool does."""
    task = scope.attempt.task
    current.set(None)
    tool_task.set((scope.attempt.host.nodes, task["task"]))
    running_context.set(Context.of(task))

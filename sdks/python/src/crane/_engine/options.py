"""The options of calls, and the `Form` that all calls of one target with the same options share."""

import dataclasses
import math
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import TYPE_CHECKING, Any, Literal, Protocol, TypedDict, cast

from .._protocol import replay_worker
from .._serialization.values import Approvers, Duration, duration, encode, present, seconds
from .._support.callables import OfArguments
from . import unless
from .approvals import Approve, Question

if TYPE_CHECKING:
    from .identity import Parameters
    from .scope import Scope
    from .transaction_permits import Source

Kind = Literal["step", "tool", "workflow", "plan", "wait"]
IfChanged = Literal["hold", "repeat", "keep"]
Reconcile = OfArguments[object] | Literal["ask"]
Names = Iterable[str | Callable[..., Any]]
"""Steps, tools and workflows, or their names."""

_SAFEGUARDS = ("approve", "approvers", "idempotent", "reconcile")


class Undo(Protocol):
    """A function with `@crane.step`, `@crane.transaction` or `@crane.tool`."""

    def for_agent(self) -> dict[str, Any]: ...


class _UndoTarget(Protocol):
    """A tool, or a step as one. A step also has `retry`, and `serve` to have it declared."""

    name: str
    parameters: "Parameters"

    def hint(self, parameter: str, /) -> Any: ...


class Transactional(Protocol):
    """The database of a step that is a transaction."""

    source: "Source"

    def __call__(self) -> None:
        """Raises if the calling code must not begin a transaction."""


class Retry(TypedDict, total=False):
    """How failed attempts are repeated, as in plans."""

    max_attempts: int
    """The number of attempts, including the first. Default: 3."""
    initial: Duration
    """The delay before the second attempt. Default: 1 s."""
    factor: float
    """What each further delay is multiplied by. Default: 2."""
    max: Duration
    """The longest delay. Default: 60 s."""
    jitter: bool
    """Whether each delay is shortened at random, by up to half. Default: true."""
    within: Duration
    """Replaces `max_attempts`: no attempt is due later than this after the first. Beyond 100 attempts, each delay is
    at least a minute."""
    unless: Collection[type[Exception]]
    """The exceptions after which a step gets no further attempt. Unlike `Permanent`, they do not deny an effect."""


class SharedOptions(TypedDict, total=False):
    """What every call accepts besides its name."""

    approve: bool | Approve
    """Whether the call first waits for an approval that shows its arguments. A no raises `Rejected`."""
    approvers: Approvers
    """Who may decide that approval, such as `{"groups": ["finance"]}`. It implies `approve`."""
    if_changed: IfChanged
    """What happens if a replay makes this call with other arguments: `hold` the run for a person (the default),
    `repeat` the call, or `keep` the recorded result."""
    retry: int | Retry
    """The number of attempts, 3 by default, or a whole policy."""
    timeout: Duration
    """How long an attempt may take. It does not count the wait for an approval. A step has no limit by default."""
    undo: Undo
    """The step or tool that takes the call back if the run fails or is cancelled. It gets the call's arguments of the
    same names, and `output` and `key` if it has such parameters."""
    clean_up: Undo
    """An undo that also runs when the run completes, such as the release of a lock. It excludes `undo`."""
    budget: Mapping[str, float | str]
    """What a call of a workflow, a plan, an agent or a model may use, such as `{"usd": 1}`. On a step, it does not
    limit the calls inside that step."""


class RemoteOptions(SharedOptions, total=False):
    """What the calls that do not run in the workflow's process accept besides their name."""

    start_within: Duration
    """How long the call may wait for its tool."""
    delivery: Literal["at_least_once", "at_most_once"]
    """Whether a call that got no answer may be repeated. Default: only if its tool is idempotent."""
    child: bool
    """Whether a workflow or a plan gets a run of its own, with its own limits."""


class CallOptions(RemoteOptions, total=False):
    """The options of a call of a tool, a workflow or a plan."""

    name: str
    """A label. It is part of the call's identity and of its address."""
    interruptible: bool
    """Whether a tool is stopped, as at its timeout, when its caller cancels the call. Default: it runs to its end."""


class LocalOptions(SharedOptions, total=False):
    """What a step and each of its calls accept."""

    name: str
    """In the decorator, the name of the step, by default that of the function. In `options`, a label of the call."""
    idempotent: bool
    """Whether a repeat with the same key has no further effect (the default). If not, the step runs at most once."""
    pure: bool
    """Whether a repeat changes nothing and costs nothing. Default: false."""
    interruptible: bool
    """Whether the body is stopped, as at its timeout, when its caller cancels the call. By default a step that has
    begun runs to its end, and an at-most-once step always does."""
    replay: Literal["enter"]
    """Lets an evaluation run the body, which should only call models and other steps. Default: it never does."""


class StepOptions(LocalOptions, total=False):
    """The options of one call of a step."""

    reconcile: Literal["ask"]
    """Has a person settle the call if it is in doubt. A look-up belongs into the decorator."""


class StepSettings(LocalOptions, total=False):
    """The settings of a step."""

    reconcile: Reconcile
    """What settles a call that may have had its effect: a function that looks it up by the arguments that it names, or
    "ask" for a person. It implies `idempotent=False`."""
    ignore: Collection[str]
    """Parameters that are neither recorded nor compared, such as a connection, or paths such as "ctx.deps.token"."""


def check(options: Mapping[str, object], known: Any, what: str) -> None:
    """Raises `TypeError` for a name that the `TypedDict` does not have."""
    for option in options:
        if option not in known.__annotations__:
            raise TypeError(f'unknown option "{option}" of {what}; use {", ".join(sorted(known.__annotations__))}')


def merged(options: Mapping[str, Any], changes: Mapping[str, Any]) -> dict[str, Any]:
    """The options of a call. `None` resets one, but takes no safeguard from a call with `Approve` or `reconcile`."""
    kept = _SAFEGUARDS if options.get("reconcile") or isinstance(options.get("approve"), Approve) else ()
    both = {**options, **{name: one for name, one in changes.items() if one is not None or name not in kept}}
    # As in `options(approve=cents > LIMIT, approvers=...)`, for an amount below the limit.
    if changes.get("approve") is False and changes.get("approvers") is not None:
        checked_approvers(both.pop("approvers"), "a call")
    if isinstance(earlier := options.get("approve"), Approve):
        if isinstance(later := both["approve"], Approve):
            given = present(**vars(later)) | {"not_submitter": earlier.not_submitter or later.not_submitter}
            both["approve"] = dataclasses.replace(earlier, **given)
        elif later is True:
            both["approve"] = dataclasses.replace(earlier, when=True)
    return both


class Form:
    """A target with options, encoded once. Raises `TypeError` or `ValueError` for an invalid option."""

    only_waits = False
    """Whether its body does nothing but wait, and so is stopped as soon as nothing awaits the call."""

    def __init__(self, kind: Kind, target: str, options: Mapping[str, Any], is_guarded: bool = False) -> None:
        """The target `is_guarded` if it is a tool that declares an approval."""
        given = {name: value for name, value in options.items() if value is not None}
        if given.get("timeout") == math.inf and kind in ("step", "wait"):
            del given["timeout"]
        self.what = f'{kind} "{target}"'
        self.target = target
        self.name: str | None = given.pop("name", None)
        if "undo" in given and "clean_up" in given:
            raise ValueError(f"{self.what} has both undo and clean_up; keep clean_up, which also runs after a failure")
        self._undo_option = option = "clean_up" if "clean_up" in given else "undo"
        self.undo: _UndoTarget | None = _checked_undo(given.pop(option, None), option, self.what)
        """Its `undo` or its `clean_up`."""
        self.is_local = kind == "step"
        self.is_wait = kind == "wait"
        self.may_ask = kind == "workflow" or (self.is_wait and target in ("approval", "ask"))
        self.has_steps = kind in ("workflow", "plan")
        self.reconciles = "reconcile" in given
        self.may_be_assumed = self.reconciles
        """Whether a person may have to give the result of a call. For a tool, that is set by whoever knows the tool."""
        if self.reconciles:
            given |= reconciling(given, self.what)
        self.is_once = given.get("idempotent") is False
        self.is_pure = bool(given.get("pure"))
        self.transaction: Transactional | None = given.pop("transaction", None)
        if self.transaction and (self.is_once or self.is_pure or "replay" in given):
            raise TypeError(f"{self.what} is a transaction; remove idempotent, reconcile, pure and replay from it")
        if _boolean("interruptible", given.pop("interruptible", False), self.what):
            given["interruptible"] = True
            _check_interruptible(self, given)
        self.needs_drops = "interruptible" if "interruptible" in given else option if option == "clean_up" else None
        """An option of it that a node without drops refuses."""
        if "approvers" in given:
            given["approvers"] = checked_approvers(given["approvers"], self.what, given.setdefault("approve", True))
        self.needs_approval = is_guarded or bool(given.get("approve"))
        """Whether its calls may have to wait for one."""
        self.shows_input = self.needs_approval or self.reconciles
        """Whether a person or a look-up judges a call by its recorded input."""
        self.question = Question(given.pop("approve"), self.what) if isinstance(given.get("approve"), Approve) else None
        if callable(given.get("approve")):
            raise TypeError(f"invalid approve of {self.what}; use True, or crane.Approve(when=FUNCTION)")
        self.may_wait = self.is_wait or self.needs_approval or kind == "workflow"
        self.timeout = seconds(given["timeout"]) if self.is_local and "timeout" in given else None
        if self.name is not None and not isinstance(cast(object, self.name), str):
            raise TypeError(f"invalid name {self.name!r} for a call of {self.what}; use a string")
        if self.is_pure and self.is_once:
            raise ValueError(f"{self.what} is pure but not idempotent; remove one of the two options")
        if self.is_local:
            given["idempotent"] = not self.is_once
        if self.transaction:
            given["transaction"] = True
        if given.get("replay", "enter") != "enter":
            raise ValueError(f'invalid replay {given["replay"]!r} of {self.what}; use "enter", or leave it out')
        # A node of an earlier release refuses the option.
        if not (self.is_local and replay_worker.is_active()):
            given.pop("replay", None)
        self.names_call_id = self.is_local and replay_worker.is_active() and not self.needs_approval
        """Whether its calls tell the node which member of their input is the id of a model's call."""
        self.stem = encode([target, self.name])
        self.unless = unless.classes_in(given.get("retry"), self.is_local, self.what)
        """The exceptions that end its attempts."""
        self.written = _written(given, self.what, self.unless)
        self._head = present(name=self.name) if self.is_wait else present(name=self.name, **{kind: target})
        self._members = encode(self._head | present(options=self.written or None))[1:-1]
        is_fixed = not (self.undo or self.shows_input or self.names_call_id)
        self.input_head = self.members(b"input", b"", {}) if is_fixed else None
        """The members of a call up to its input, unless they or the input depend on more than the given arguments."""

    @property
    def is_protected(self) -> bool:
        """Whether it must not run without a record."""
        return self.is_once or self.needs_approval or self.transaction is not None

    @property
    def is_signal(self) -> bool:
        """Whether it is a wait for a signal."""
        return self.is_wait and self.target.startswith("signal:")

    @property
    def is_map(self) -> bool:
        """Whether each of its calls runs the workflow for a list of items."""
        return "map" in self.written

    @property
    def is_child(self) -> bool:
        """Whether its calls get runs of their own."""
        return "child_runs" in self.written or self.is_map

    @property
    def keeps(self) -> bool:
        """Whether a call with other arguments keeps the recorded result."""
        return self.written.get("if_changed") == "keep"

    @property
    def needs_new_node(self) -> bool:
        """Whether it has a safeguard that nodes of earlier releases refuse."""
        return bool(self.reconciles or self.question or self.transaction)

    def members(
        self,
        field: bytes,
        content: bytes,
        arguments: Mapping[str, Any],
        call_id_in: str | None = None,
        approve: object = None,
    ) -> bytes:
        """The members of a call whose `input` or `wait` is this content."""
        head = self._members
        if self.undo or call_id_in or approve is not None:
            undo = {self._undo_option: self.undo and self._undo(self.undo, arguments)}
            more = present(**undo, call_id_in=call_id_in, approve=approve)
            head = encode(self._head | {"options": self.written | more})[1:-1]
        return b'%b,"%b":%b' % (head, field, content) if head else b'"%b":%b' % (field, content)

    def serve_undo(self, scope: "Scope") -> None:
        """Precedes a call, since the node refuses an undo that it does not know."""
        if serve := getattr(self.undo, "serve", None):
            serve(scope)

    def _undo(self, tool: _UndoTarget, arguments: Mapping[str, Any]) -> dict[str, object]:
        wanted = tool.parameters
        input = {name: value for name, value in arguments.items() if name in wanted.names}
        added = [name for name in ("output", "key") if name in wanted.names and name not in input]
        if missing := sorted(wanted.names.difference(input, added, wanted.defaults, [wanted.rest])):
            raise TypeError(
                f'the {self._undo_option} "{tool.name}" needs "{missing[0]}", which the call of {self.what} does not '
                f"have; give that parameter a default, or rename it to one of the call's arguments "
                f'({", ".join(arguments) or "none"}), "output" or "key"'
            )
        return {"tool": tool.name, "input": input, "with": added, **present(retry=getattr(tool, "retry", None))}


def form_of(callee: Any) -> Form | None:
    """The form of the calls of a step, a tool or a workflow."""
    found = getattr(callee, "remote", None) or getattr(callee, "__crane_step__", [None])[0]
    return getattr(found, "form", None)


def reconciling(options: Mapping[str, Any], what: str) -> dict[str, object]:
    """What the option `reconcile` of a step or a tool comes to in the API."""
    how = options["reconcile"]
    if how != "ask" and not callable(how):
        raise TypeError(f'invalid reconcile {how!r} of {what}; use a function that looks the call up, or "ask"')
    for other in ("idempotent", "pure"):
        if options.get(other):
            raise ValueError(f"{what} has reconcile, so it runs at most once; remove {other}=True")
    return {"reconcile": "look_up" if callable(how) else how, "idempotent": False}


def checked_approvers(approvers: Any, what: str, approve: object = True) -> dict[str, Any]:
    """Returns `Approvers` in the form of the API. A mistake must not leave an approval open to everybody."""
    if not approve or approve == "never":
        raise ValueError(f"{what} has approvers but needs no approval; remove one of the two options")
    if isinstance(approve, Approve):
        raise ValueError(
            f"{what} has both approvers and an Approve; move the groups and not_submitter into the Approve"
        )
    written: dict[str, Any] = dict(cast(Any, approvers)) if isinstance(approvers, Mapping) else {}
    check(written, Approvers, f"the approvers of {what}")
    if isinstance(written.get("groups"), str) or not any(written.values()):
        raise TypeError(
            f'invalid approvers {approvers!r} of {what}; use {{"groups": ["NAME"]}}, {{"not_submitter": True}} or both'
        )
    return written


def refuse_interruption(what: str) -> ValueError:
    """The error for an at-most-once step or tool with `interruptible`."""
    return ValueError(f"{what} runs at most once, so it has to run to its end; remove interruptible")


def _boolean(option: str, value: object, what: str) -> bool:
    if not isinstance(value, bool):
        raise TypeError(f"invalid {option} {value!r} of {what}; use True or False")
    return value


def _check_interruptible(form: Form, options: Mapping[str, Any]) -> None:
    if form.has_steps:
        raise TypeError(f"{form.what} cannot be interruptible; a cancel stops it anyway, so set that on its steps")
    if form.transaction:
        raise TypeError(f"{form.what} is a transaction, which runs to its end; remove interruptible")
    if form.is_once or options.get("delivery") == "at_most_once":
        raise refuse_interruption(form.what)


def _checked_undo(undo: Any, option: str, what: str) -> Any:
    step, code = getattr(undo, "__crane_step__", (None, None))
    if step and code is getattr(undo, "__code__", None):
        return step.to_undo()
    if undo is not None and not hasattr(undo, "as_undo"):
        if not callable(undo) or hasattr(undo, "remote"):
            shown = form.what if (form := form_of(undo)) else repr(undo)
            raise TypeError(f"invalid {option} {shown} of {what}; pass a step or a tool itself, as in {option}=refund")
        name = getattr(undo, "__name__", undo)
        raise TypeError(
            f'invalid {option} "{name}" of {what}; make @crane.step its outermost decorator, '
            "since an undo runs when the workflow's function has ended"
        )
    return undo


def _written(options: dict[str, Any], what: str, final: unless.Classes) -> dict[str, Any]:
    if options.get("if_changed", "hold") not in ("hold", "repeat", "keep"):
        raise ValueError(f'invalid if_changed "{options["if_changed"]}" of {what}; use "hold", "repeat" or "keep"')
    written = with_durations(options, "timeout", "start_within")
    if "retry" in written:
        retry = written["retry"]
        if isinstance(retry, bool) or not isinstance(retry, int | Mapping):
            raise TypeError(f'invalid retry {retry!r} of {what}; use a number of attempts, or {{"max_attempts": 5}}')
        policy = {"max_attempts": retry} if isinstance(retry, int) else cast(Mapping[str, Any], retry)
        check(policy, Retry, f"the retry of {what}")
        if "within" in policy and "max_attempts" in policy:
            raise ValueError(f"the retry of {what} has both within and max_attempts; remove one of the two")
        written["retry"] = with_durations(policy, "initial", "max", "within")
        written["retry"].pop("unless", None)
        if final:
            written["retry"]["unless"] = [one.__name__ for one in final]
    if "budget" in written:
        written["budget"] = with_durations(written["budget"], "time")
    if written.pop("child", False):
        written["child_runs"] = True
    if not written.get("approve", True):
        del written["approve"]
    return written


def with_durations(members: Mapping[str, Any], *names: str) -> dict[str, Any]:
    """Copies a mapping, with these members in the form of the API."""
    return {name: duration(value) if name in names else value for name, value in members.items()}


def names(given: Any, what: str) -> list[str] | None:
    """The names by which the node knows these calls. `what` says which option has them."""
    if given is None:
        return None
    found: list[str] = []
    for one in [given] if isinstance(given, str) or not hasattr(given, "__iter__") else given:
        form = form_of(one)
        if not form and not isinstance(one, str):
            raise TypeError(f"invalid entry {one!r} in {what}; use a step, a tool or a workflow of Crane, or its name")
        found.append((form.name or form.target) if form else one)
    return found

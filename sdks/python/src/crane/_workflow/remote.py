"""Calls that the node carries out or hands to a worker: of declared tools and workflows, and of anything by name."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, cast

from pydantic_core import from_json

from .._engine import borders, calls
from .._engine.call import Call
from .._engine.identity import Unlisted, canonical, digest
from .._engine.lenient_outputs import Lenient
from .._engine.options import CallOptions, Form, Kind, check, merged, refuse_interruption
from .._engine.recorded_errors import without_retry
from .._engine.recorded_outputs import typed
from .._engine.scope import Scope
from .._engine.warnings import misused
from .._protocol.tool_context import Context
from .._serialization.classes import classes_of
from .._serialization.values import encode

if TYPE_CHECKING:
    from .tool import Tool

_ADVICE = "pass plain data, a model or a dataclass, since any worker may get the call"


class Remote:
    """A declared tool or workflow with the options of its calls."""

    run_option: str | None = None
    """An option that was given to a workflow, and that only a run of it can have."""

    def __init__(self, kind: Kind, tool: "Tool[..., Any]", options: Mapping[str, Any]) -> None:
        self.form = Form(kind, tool.name, options, is_guarded=bool(tool.settings.get("approve")))
        self.form.may_be_assumed = bool(tool.declaration.get("reconcile"))
        is_once = tool.declaration.get("idempotent") is False and options.get("delivery") != "at_least_once"
        if is_once and options.get("interruptible"):
            raise refuse_interruption(self.form.what)
        if self.form.question:
            self.form.question.check(tool.parameters)
        self.options = options
        self.has_thread = kind == "workflow" and "thread" in tool.declaration["workflow"]
        self._kind: Kind = kind
        self.tool = tool
        self.returns = Lenient(self.form.what, tool.output)

    def with_options(self, options: Mapping[str, Any]) -> "Remote":
        """A copy of this target with more options."""
        return Remote(self._kind, self.tool, merged(self.options, options))

    def prepare(self, scope: Scope, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Call:
        """A call with these arguments. The callee gets a context of its own, so one among them is dropped."""
        if self.has_thread:
            raise only_started(self.tool.name)
        args = tuple(one for one in args if not isinstance(one, Unlisted | Context))
        kwargs = {name: one for name, one in kwargs.items() if not isinstance(one, Unlisted | Context)}
        parameters = self.tool.parameters
        given = parameters.bind(args, kwargs)
        call = calls.prepare(scope, self.form, parameters, given, self.returns, _ADVICE)
        if not call.long_integer:
            calls.warn_of_change(scope, borders.input_change(self.form.what, given, self.tool.hint))
        return call

    def call(self, scope: Scope, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Calls it as its own kind of function: one with `async` returns a coroutine."""
        call = self.prepare(scope, args, kwargs)
        return calls.wait(call) if self.tool.is_async else calls.block(call)


def only_started(workflow: str) -> RuntimeError:
    """The error for a run that would wait for a turn of a thread."""
    problem = f'workflow "{workflow}" has the option `thread`, so another workflow can only start it, not wait for it'
    return misused(without_retry(RuntimeError(f"{problem}; use {workflow}.start(...)")))


def named(
    scope: Scope,
    kind: Kind,
    target: str,
    input: object,
    output: Any,
    options: Mapping[str, Any],
    compared: object = None,
) -> Call:
    """A call of a tool, a workflow or a plan by its name. A replay finds it by `compared`, or else by its input."""
    check(options, CallOptions, f'the call of {kind} "{target}"')
    form = Form(kind, target, merged({}, options))
    # Only the node knows whether a worker's tool has `reconcile`.
    form.may_be_assumed = kind == "tool" and target not in ("llm", "agent")
    form.serve_undo(scope)
    input = {} if input is None else input
    try:
        hashed, written = canonical(compared or input), encode(input)
    except ValueError as error:
        raise misused(TypeError(f"the input of {form.what} has no JSON form ({error}); {_ADVICE}")) from None
    identity = digest(scope.id, form.stem, hashed)
    approve = form.question and form.question.option(scope, identity, dict(cast(Any, input)))
    members = form.members(b"input", written, from_json(written) if form.undo else {}, approve=approve)
    call = Call(scope, form, identity, members, typed(form.what, output))
    # A model reads its input as text.
    if target not in ("llm", "agent"):
        _check_value(scope, kind, form, input)
    return calls.check_input(call, written)


def _check_value(scope: Scope, kind: Kind, form: Form, input: object) -> None:
    """Warns of what no type could restore, and leaves the rest to the node, which has the receiver's schema."""
    attempt = scope.attempt
    if change := borders.change(form.what, ("input",), input, borders.UNKNOWN):
        calls.warn_of_change(scope, change)
    elif attempt.has_drops and kind != "plan" and (classes := classes_of(input)):
        with attempt.host.lock:
            attempt.outbox.types.classes[encode({"target": form.target, "classes": classes})] = None

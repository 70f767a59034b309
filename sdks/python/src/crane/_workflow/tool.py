"""A function as a tool: its declaration, its arguments, and steps that call it. Nothing here uses the network."""

import copy
import functools
import inspect
import warnings
from collections.abc import Callable, Mapping
from types import MethodType
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, Generic, Literal, ParamSpec, TypedDict, TypeVar, get_args

from pydantic import BaseModel, ConfigDict, Field, ValidationError, create_model
from pydantic_core import from_json

from .._engine import approvals, pool_jobs
from .._engine.approvals import Approve
from .._engine.identity import Parameters
from .._engine.options import CallOptions, Kind, check, reconciling
from .._engine.scope import current, hosts
from .._engine.warnings import misused
from .._errors import Permanent
from .._protocol import replay_worker
from .._protocol.tool_context import Context, is_in_tool
from .._serialization import losses
from .._serialization.failed import with_failed_first
from .._serialization.inputs import InputSchema, Misnamed, masks, with_accepted_names
from .._serialization.outputs import Output
from .._serialization.shapes import Layout, dotted
from .._serialization.values import Approvers, Duration, duration, encode, present
from .._support.callables import Described
from .._support.reloads import Definer
from .look_ups import LookUp
from .remote import Remote
from .stubs import stubbed

if TYPE_CHECKING:
    from typing_extensions import Unpack

P = ParamSpec("P")
R = TypeVar("R", covariant=True)

PROTECTIONS = ("approve", "reconcile")
"""The members of a declaration that the node enforces for every caller, and keeps until they are `false`."""


class _UnknownType(TypeError, NameError):
    """A type hint has a name that does not exist when the program runs."""


class AgentEntry(TypedDict, total=False):
    """The settings with which one agent calls a step or a tool."""

    input: Mapping[str, object]
    """Fixed arguments, which the model neither sees nor sets."""
    approve: bool | Approve | Literal["always", "never", "destructive"]
    """Which calls wait for a person. Default: "destructive", which means the calls that are not idempotent."""
    approve_timeout: Duration
    """How long a call waits before the model reads that nobody has approved it. Default: no limit."""
    approvers: Approvers
    """Who may approve. With this setting, every call asks."""
    timeout: Duration
    """How long an attempt may take. Default: the timeout of the step or tool."""
    delivery: Literal["at_least_once", "at_most_once"]
    """Whether a call that got no answer may be repeated. Default: only if it is idempotent."""
    description: str
    """What the model reads about the tool. Default: the function's docstring."""


class Step(dict[str, Any]):
    """A step of a plan: a dictionary with the same fields as in YAML."""

    def options(self, **fields: Any) -> "Step":
        """Returns a copy with more fields, such as `timeout`, `retry`, `for_each`, `child_runs` or `undo`."""
        for name in fields.keys() & {"timeout", "start_within", "every"}:
            fields[name] = duration(fields[name])
        return Step(self, **fields)


class Tool(Generic[P, R]):
    """A function that plans can call. In a workflow, calling it makes a step; elsewhere that calls the function."""

    kind: ClassVar[Kind] = "tool"

    def __init__(self, function: Callable[P, R], name: str | None, settings: Mapping[str, object]) -> None:
        functools.update_wrapper(self, function, updated=("__dict__",) if inspect.isroutine(function) else ())
        # A step has these as attributes, which would hide the methods.
        for taken in ("options", "for_agent", "__crane_step__"):
            vars(self).pop(taken, None)
        described = Described(function)
        self.function = function
        self.name = name or described.name
        if replay_worker.is_active():
            replay_worker.steps.add(f"tool:{self.name}")
        self.settings = settings
        self.made = Definer(function)
        self.is_async: bool = described.is_async
        self.is_generator: bool = described.is_generator
        self.is_unbound_method: bool = described.is_unbound_method
        self._contexts: list[str] = []
        self._parameters: dict[str, str] = {}
        self._hints: dict[str, Any] = {}
        self._input = self._input_model(described)
        skipped = [*self._contexts, *(["self", "cls"] if self.is_unbound_method else [])]
        inputs = [one for one in described.parameters if one.name not in skipped]
        what = f'{self.kind} "{self.name}"'
        self.parameters: Parameters = Parameters(what, inputs)
        self._layout = Layout(self._input.__pydantic_core_schema__, is_output=False)
        try:
            self.output = Output(described.hint("return"))
        except NameError:
            self.output = Output(Any)
        self.declaration: dict[str, Any] = present(
            description=described.description or self.name,
            input_schema=self._input.model_json_schema(schema_generator=InputSchema),
            output_schema=self.output.schema(),
        ) | _declared(settings, what)
        look_up = settings.get("reconcile")
        self.look_up = LookUp(look_up, what, described, self.parameters) if callable(look_up) else None
        self.remote: Remote = Remote(self.kind, self, present(interruptible=settings.get("interruptible")))
        losses.expect(self._layout)
        for problem in self._problems():
            warnings.warn(problem, stacklevel=4)

    def __get__(self, instance: object, owner: type | None = None) -> "Tool[P, R]":
        if instance is None or not self.is_unbound_method:
            return self
        bound = copy.copy(self)
        bound.function = MethodType(self.function, instance)
        return bound

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R:
        if (scope := current.get()) and not pool_jobs.keeps_tool_out(scope, self.remote.form):
            return self.remote.call(scope, args, kwargs)
        replay_worker.refuse_unrecorded(self.remote.form.what)
        asks = self.remote.form.question or (self.remote.form.needs_approval and is_in_tool.get())
        option = "approve" if asks else next(filter(self.settings.get, PROTECTIONS), None)
        if option and (hosts or is_in_tool.get()):
            problem = f'tool "{self.name}" has {option}, but is called as a plain function, so Crane cannot enforce it'
            advice = f"call it from a workflow or a plan, or skip that protection with {self.name}.function(...)"
            raise misused(RuntimeError(f"{problem}; {advice}"))
        return stubbed(self)(*args, **kwargs)

    def options(self, **options: "Unpack[CallOptions]") -> "Tool[P, R]":
        """Returns the same tool with options for the calls that a workflow makes of it."""
        check(options, CallOptions, f'the call of tool "{self.name}"')
        changed = copy.copy(self)
        changed.remote = self.remote.with_options(options)
        return changed

    def step(self, id: str, /, **input: object) -> Step:
        """Returns a step that calls this tool. Values may be expressions such as "${input.email}"."""
        return Step(id=id, tool=self.name, input=input)

    def as_undo(self, /, **input: object) -> Step:
        """Returns a call of this tool for `options(undo=...)`; "${output}" is the output of the step."""
        return Step(tool=self.name, input=input)

    def for_agent(
        self,
        *,
        input: Mapping[str, object] | None = None,
        approve: bool | Approve | Literal["always", "never", "destructive"] | None = None,
        approve_timeout: Duration | None = None,
        approvers: Approvers | None = None,
        timeout: Duration | None = None,
        delivery: Literal["at_least_once", "at_most_once"] | None = None,
        description: str | None = None,
    ) -> dict[str, Any]:
        """Returns an entry for the `tools` of an agent.

        The arguments in `input` are fixed: the model neither sees nor sets them. After `approve_timeout`, the model
        reads that nobody has approved the call. With `approvers`, every call waits for one of them. An
        `Approve` has both, and a condition and a text as expressions.
        """
        if not self.parameters.rest and (unknown := sorted(set(input or ()) - self.parameters.names)):
            known = ", ".join(sorted(self.parameters.names)) or "none"
            raise TypeError(f'cannot fix "{unknown[0]}" of tool "{self.name}"; its parameters are {known}')
        entry = present(
            name=self.name,
            input=input,
            approve=("always" if approve else "never") if isinstance(approve, bool) else approve,
            approve_timeout=None if approve_timeout is None else duration(approve_timeout),
            approvers=approvers,
            timeout=None if timeout is None else duration(timeout),
            delivery=delivery,
            description=description,
        )
        return with_approval(entry)

    def invoke(self, input: object, context: Context) -> R:
        """Calls the function with a step's input, converted to its types. Raises `Permanent` for invalid input."""
        return self.invoke_with(self.arguments(input, context), context)

    def invoke_with(self, arguments: Mapping[str, Any], context: Context) -> R:
        """Calls the function with what `arguments` has returned."""
        return stubbed(self)(**arguments)

    @property
    def core_schema(self) -> object:
        """How pydantic validates the input."""
        return self._input.__pydantic_core_schema__

    def hint(self, parameter: str) -> Any:
        """The type by which an argument is read."""
        return self._hints.get(parameter, Any)

    def arguments(self, input: object, context: Context) -> dict[str, Any]:
        """What `invoke` passes to the function."""
        parsed = self._parse(input, context.run_id)
        arguments = dict(parsed.model_extra or {})
        for field, name in self._parameters.items():
            arguments[name] = getattr(parsed, field)
        for name in self._contexts:
            arguments[name] = context
        return arguments

    def _parse(self, input: object, run_id: str) -> BaseModel:
        try:
            # Strict models accept dates and the like as strings only when they come from JSON.
            data = encode(input)
            if self._layout.has_renamed:
                data = encode(with_accepted_names(self._layout, from_json(data)))
            parsed = self._input.model_validate_json(data)
        except ValidationError as error:
            problems = [f"{'.'.join(map(str, e['loc']))}: {e['msg']}" for e in error.errors()]
        except Misnamed as error:
            problems = [str(error)]
        else:
            if self.is_unbound_method and next(iter(self._parameters)) not in parsed.model_fields_set:
                raise Permanent(self._method_problem())
            may_have_lost = self._layout.has_secrets or losses.are_known()
            if not (may_have_lost and (problems := self._losses(parsed, run_id))):
                return parsed
        raise Permanent(f"invalid input: {'; '.join(problems)}") from None

    def _losses(self, parsed: BaseModel, run_id: str) -> list[str]:
        """What to say of the parts of an input that are not what a tool has returned."""
        masked = [(name,) for field, name in self._parameters.items() if losses.is_mask(run_id, getattr(parsed, field))]
        return [
            f"{dotted(path)}: is the mask of a secret, whose value no output has; pass it as secret://NAME"
            for path in (*masks(self._layout, parsed), *masked)
        ] + [
            f"{dotted(path)}: differs from what a tool has returned, because the field is excluded or changes "
            "when it is written and read; pass it in a parameter of its own"
            for path in losses.find(run_id, self._layout, parsed)
        ]

    def _input_model(self, described: Described) -> type[BaseModel]:
        fields: dict[str, Any] = {}
        config = ConfigDict(extra="forbid")
        for parameter in described.parameters:
            if parameter.kind in (parameter.POSITIONAL_ONLY, parameter.VAR_POSITIONAL):
                raise TypeError(
                    f'invalid parameter "{parameter}" of {self.kind} "{self.name}"; use only named parameters'
                )
            if parameter.kind is parameter.VAR_KEYWORD:
                config["extra"] = "allow"
                continue
            # A required `self` would have plans refused without a word about the cause.
            is_self = self.is_unbound_method and parameter is described.parameters[0]
            hint = Any if is_self else self._hint(described, parameter.name)
            if self._is_context(parameter, hint):
                self._contexts.append(parameter.name)
                continue
            # The prefix allows parameters with names that pydantic reserves, such as `json` and `schema`.
            field = f"field_{parameter.name}"
            default = None if is_self else ... if parameter.default is parameter.empty else parameter.default
            fields[field] = (Annotated[with_failed_first(hint), Field(alias=parameter.name)], default)
            self._parameters[field] = parameter.name
            self._hints[parameter.name] = hint
        return create_model(self.name, __config__=config, **fields)

    def _is_context(self, parameter: inspect.Parameter, hint: Any) -> bool:
        return hint is Context or Context in get_args(hint)

    def _hint(self, described: Described, parameter: str) -> Any:
        try:
            return described.hint(parameter)
        except NameError as error:
            raise _UnknownType(
                f'cannot read the type of parameter "{parameter}" of {self.kind} "{self.name}": {error}; '
                "define or import it at the top level of the module, and not under TYPE_CHECKING"
            ) from None

    def _method_problem(self) -> str:
        method = getattr(self.function, "__name__", self.name)
        return f'tool "{self.name}" is a method without an object; declare it as worker.tool(shop.{method}) instead'

    def _problems(self) -> list[str]:
        """What makes some calls of this tool fail or go wrong."""
        return ([self._method_problem()] if self.is_unbound_method else []) + [
            f'tool "{self.name}" gets the default for the excluded field "{member.name}" of a '
            f"{getattr(record.cls, '__name__', 'dictionary')} that comes from an output; "
            "pass that field in a parameter of its own"
            for record in self._layout.records
            for member in record.members
            if member.is_excluded and not member.is_required
        ]


def with_approval(entry: dict[str, Any]) -> dict[str, Any]:
    """An entry for the `tools` of an agent, with its `Approve` in the form of the API."""
    if not isinstance(approve := entry.get("approve"), Approve):
        return entry
    what = f'tool "{entry.get("name")}" of an agent'
    if twice := entry.keys() & {"approvers", "approve_timeout"}:
        raise ValueError(f"{what} has both {min(twice)} and an Approve; move that setting into the Approve")
    return entry | {"approve": approvals.declared(approve, what)}


def _declared(settings: Mapping[str, object], what: str) -> dict[str, object]:
    members = {name: value for name, value in settings.items() if value is not None or name not in PROTECTIONS}
    # It is an option of the calls that workflows make.
    members.pop("interruptible", None)
    if members.get("reconcile", False) is not False:
        members |= reconciling(members, what)
    if isinstance(approve := members.get("approve", False), Approve):
        members["approve"] = approvals.declared(approve, what)
    elif not isinstance(approve, bool):
        raise TypeError(f"invalid approve {approve!r} of {what}; use True, or crane.Approve(...)")
    return members

"""`@crane.step`: any function as a recorded call that runs in the process of its workflow."""

import asyncio
import functools
import inspect
import warnings
import weakref
from collections.abc import Callable, Collection, Mapping
from types import MethodType
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, Protocol, TypeVar, cast, overload

from .._engine import callers, calls, lenient_outputs, pool_jobs, unawaited
from .._engine.call import Call, Hidden
from .._engine.changes import Watch
from .._engine.identity import Parameters, digest
from .._engine.lost_changes import Unrecorded
from .._engine.options import Form, StepOptions, StepSettings, check, merged
from .._engine.origins import Origin
from .._engine.recorded_outputs import Returns
from .._engine.scope import Scope, current, hosts
from .._engine.warnings import is_misuse, misused
from .._mutations.snapshots import LEAVES
from .._protocol import replay_worker
from .._protocol.tool_context import is_in_tool
from .._serialization.frameworks import Supplied
from .._support.callables import Described, marks, signature
from .._support.reloads import Definer
from .look_ups import StepLookUp
from .step_tools import StepUndo, TopStep
from .stubs import call_stubbed, stubbed, stubs
from .tool import AgentEntry

if TYPE_CHECKING:
    from typing_extensions import Unpack

P = ParamSpec("P")
Q = ParamSpec("Q")
R = TypeVar("R", covariant=True)
T = TypeVar("T")
S = TypeVar("S")

_ADVICE = 'pass plain data, a model or a dataclass, or tell Crane not to save it with @crane.step(ignore=["NAME"])'
_RUNS_LOOP = frozenset({"run", "run_sync", "run_until_complete", "result", "async_to_sync"})

_defined: "dict[object, list[tuple[Definer, weakref.ref[_Source]]]]" = {}
"""The steps of the latest execution of each module, by their name and their function's."""


class StepFunction(Protocol[P, R]):
    """A function that `@crane.step` has decorated. It is called like the original."""

    __name__: str

    @property
    def function(self) -> Callable[P, R]:
        """The plain function, which is never recorded."""
        ...

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R: ...

    def options(self, **options: "Unpack[StepOptions]") -> "StepFunction[P, R]":
        """Returns the same step with other options. `name` labels its calls."""
        ...

    def for_agent(self, **settings: "Unpack[AgentEntry]") -> dict[str, Any]:
        """Returns an entry for the `tools` of `ctx.agent`, with settings that hold for that agent."""
        ...

    @overload
    def __get__(self, instance: None, owner: type, /) -> "StepFunction[P, R]": ...

    @overload
    def __get__(
        self: "StepFunction[Concatenate[S, Q], T]", instance: S, owner: type | None = None, /
    ) -> "StepFunction[Q, T]": ...


@overload
def step(function: Callable[P, T], /, **settings: "Unpack[StepSettings]") -> StepFunction[P, T]: ...


@overload
def step(**settings: "Unpack[StepSettings]") -> Callable[[Callable[P, T]], StepFunction[P, T]]: ...


def step(function: Callable[..., Any] | None = None, /, **settings: Any) -> Any:
    """Makes a function a step. In a workflow its result is recorded, and a replay gets that result without a call.

    Outside of workflows it is the plain function. By default a step that raises has three attempts.
    """
    if isinstance(function, str):
        raise TypeError(f'invalid argument "{function}"; to name a step, use @crane.step(name="{function}")')
    check(settings, StepSettings, "@crane.step")
    _check_budget(settings)
    decorate = decorator(settings)
    return decorate if function is None else decorate(function)


def decorator(settings: dict[str, Any]) -> Callable[[Callable[..., Any]], Any]:
    """What makes functions steps with these checked settings."""
    name, ignore = settings.pop("name", None), _checked_paths(settings.pop("ignore", ()))

    def decorate(function: Callable[..., Any]) -> Any:
        if isinstance(cast(object, function), classmethod | staticmethod):
            raise TypeError("@crane.step cannot decorate a classmethod or a staticmethod; put it below that decorator")
        made = LocalStep(_Source(function, name, ignore), settings)
        if callable(look_up := settings.get("reconcile")):
            made.source.add_look_up(look_up, has_undo=made.form.undo is not None)
        if not (made.source.has_captured or made.source.is_method or inspect.ismethod(function) or current.get()):
            made.source.top = TopStep(made)
        _replace_earlier(made)
        return _Method(made) if made.source.is_method else made.as_function()

    return decorate


def _replace_earlier(new: "LocalStep") -> None:
    """Other modules may have imported a step of a module that is now executed again. Objects keep their classes."""
    source = new.source
    function: Any = source.function
    if not inspect.isfunction(function) or not function.__qualname__.isidentifier():
        return
    if not (made := Definer(function)).is_in_own_module:
        return
    key = (source.name, made.identity)
    known = [(one, step) for one, step in _defined.get(key, ()) if step()]
    # One function may be several steps with other settings. Each is replaced by the one in its position.
    for index, (one, step) in enumerate(known):
        if made.reloads(one) and (earlier := step()) and earlier.function is not function:
            earlier.successor = new
            del known[index]
            break
    _defined[key] = [*known, (made, weakref.ref(source))]


def _check_budget(options: Mapping[str, Any]) -> None:
    if options.get("budget"):
        warnings.warn(
            "the budget of a step does not limit the calls inside it, so it caps no spending; put the budget on a "
            "workflow, or on ctx.llm or ctx.agent",
            stacklevel=3,
        )


def _checked_paths(ignore: Any) -> list[str]:
    paths: list[Any] = [ignore] if isinstance(ignore, str) or not hasattr(ignore, "__iter__") else [*ignore]
    if not all(isinstance(path, str) and {"", "*"}.isdisjoint(path.split(".")[1:]) for path in paths):
        raise TypeError(f'invalid ignore {ignore!r}; use names of parameters, or paths such as "ctx.deps.token"')
    return paths


class _Source:
    """What all uses of one decorated function share."""

    def __init__(self, function: Callable[..., Any], name: str | None, ignore: Collection[str]) -> None:
        self.function = function
        self.successor: LocalStep | None = None
        """The step that a later execution of its module has defined."""
        self._described = described = Described(function)
        self.name = name or described.name
        self.what = f'step "{self.name}"'
        if described.is_generator:
            raise TypeError(f"{self.what} is a generator, whose items cannot be recorded; return a list")
        self.is_async: bool = described.is_async
        self.parameters = Parameters(self.what, described.parameters, ignore=ignore, hint=self._hint)
        self.parameters.is_decorated = hasattr(function, "__wrapped__")
        self.passes_coroutine = not self.is_async and _passes_coroutine(function)
        self.origin = Origin(self.name, function)
        if replay_worker.is_active() and current.get() is None:
            replay_worker.steps.add(self.name)
        self.is_method = inspect.isfunction(function) and self.parameters.owner is not None
        self.owner: object = function.__self__ if inspect.ismethod(function) else None
        is_local = not inspect.isfunction(function) or "<locals>" in function.__qualname__
        self.has_captured = is_local and self.owner is None
        self.has_variables = self.has_captured and current.get() is not None
        """Whether what it has captured may be variables of a workflow."""
        self.look_up: StepLookUp | None = None
        self.top: TopStep | None = None
        self._returns: Returns | None = None

    def add_look_up(self, function: Callable[..., Any], has_undo: bool) -> None:
        self.look_up = StepLookUp(function, self.what, self._described, self.parameters)
        self.look_up.register(self.name, self.function, has_undo)

    @property
    def returns(self) -> Returns:
        """Read at the first call, when the classes that it names exist."""
        # A `cached_property` would slow down the reads of all other attributes.
        if self._returns is None:
            self._returns = lenient_outputs.of_step(self.what, self._described)
        return self._returns

    def _hint(self, name: str) -> Any:
        try:
            return self._described.hint(name)
        except NameError:
            return Any


def _passes_coroutine(function: Any) -> bool:
    """Whether it is a decorator's function without `async` that returns the coroutine of one with, and runs no loop."""
    is_wrapper = inspect.isfunction(function) and inspect.iscoroutinefunction(inspect.unwrap(function))
    return is_wrapper and _RUNS_LOOP.isdisjoint(function.__code__.co_names)


class LocalStep:
    """A step with its options, and with its object if it is a method."""

    def __init__(
        self,
        source: _Source,
        options: Mapping[str, Any],
        bound: tuple[object, ...] = (),
        form: Form | None = None,
        changed: Mapping[str, Any] | None = None,
    ) -> None:
        self.source = source
        self.form = form or Form("step", source.name, options)
        if self.form.question and not form:
            self.form.question.check(source.parameters)
        self.settings = options
        self._bound = bound
        self.is_bound = bool(bound)
        self.changed = changed or {}
        """The options that are not those of its definition."""

    def latest(self) -> "LocalStep":
        """Itself, or what has replaced it, with the same options for its calls."""
        step = self
        while step.source.successor:
            step = step.source.successor
        return step if step is self or not self.changed else step._with(self.changed)

    def bind(self, instance: object) -> "LocalStep":
        """The step of one object."""
        return LocalStep(self.source, self.settings, (instance,), self.form)

    def options(self, **options: Any) -> Any:
        """Returns the same step with other options. `name` labels its calls."""
        check(options, StepOptions, self.source.what)
        _check_budget(options)
        if callable(options.get("reconcile")):
            raise TypeError(
                f"a call of {self.source.what} cannot have a look-up of its own, which another worker would not have; "
                "give it to the step, as in @crane.step(reconcile=...)"
            )
        return self._with(options).as_function()

    def for_agent(self, **settings: Any) -> dict[str, Any]:
        """Returns an entry for the `tools` of `ctx.agent`."""
        check(settings, AgentEntry, f"{self.source.name}.for_agent")
        return {"name": self.as_function(), **settings}

    def to_undo(self) -> StepUndo:
        """Raises `TypeError` if it cannot be an undo."""
        return StepUndo(self)

    def prepare(self, scope: Scope, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Call:
        """A call with these arguments."""
        source, form = self.source, self.form
        if source.successor:
            return self.latest().prepare(scope, args, kwargs)
        if form.transaction:
            form.transaction()
        parameters, args = source.parameters, self._bound + args
        if form.input_head and not kwargs and (input := parameters.encode_scalars(args)):
            call = Call(scope, form, digest(scope.id, form.stem, input[1]), form.input_head + input[0], source.returns)
            call.body.function = functools.partial(stubbed(source) if stubs else source.function, *args)
            call.body.is_async, call.origin, owner = source.is_async, source.origin, source.owner
            ignored = None
        else:
            given = parameters.bind(args, kwargs)
            function = functools.partial(call_stubbed, source) if form.is_protected else stubbed(source)
            call = self._prepare_any(scope, given, functools.partial(function, *args, **kwargs))
            call.positional = len(args)
            owner = given.get(parameters.owner) if parameters.owner else source.owner
            ignored = parameters.ignored_among(given) if parameters.ignored else None
        if ignored or owner is not None or source.has_variables:
            paths = parameters.ignored_paths
            call.body.unrecorded = Unrecorded(source.function, ignored or {}, owner, source.has_variables, paths)
        if owner is not None or source.has_captured:
            call.hidden = Hidden(owner, source.function if source.has_captured else None)
        return call

    def as_function(self) -> Any:
        """A real function, so that frameworks which inspect it see the original's signature and kind."""
        plain: Any = MethodType(self.source.function, self._bound[0]) if self._bound else self.source.function

        def unrecorded(*args: Any, **kwargs: Any) -> Any:
            return stubbed(self.source)(*self._bound, *args, **kwargs)

        def call(*args: Any, **kwargs: Any) -> Any:
            if self.source.successor:
                return self.latest().as_function()(*args, **kwargs)
            if (scope := current.get()) is None:
                self._check_unrecorded()
                return unrecorded(*args, **kwargs)
            if self.source.passes_coroutine and calls.is_async_code(scope):
                return call_async(*args, **kwargs)
            if not pool_jobs.carried.get():
                return calls.block(self.prepare(scope, args, kwargs))
            made = self._prepare_in_job(scope, args, kwargs)
            return calls.block(made) if made else pool_jobs.outside(unrecorded, *args, **kwargs)

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            if self.source.successor:
                result = self.latest().as_function()(*args, **kwargs)
                return await result if inspect.isawaitable(result) else result
            if (scope := current.get()) is None:
                self._check_unrecorded()
                return await unrecorded(*args, **kwargs)
            made = (
                self._prepare_in_job(scope, args, kwargs)
                if pool_jobs.carried.get()
                else self.prepare(scope, args, kwargs)
            )
            if not made:
                return await pool_jobs.outside(asyncio.ensure_future, unrecorded(*args, **kwargs))
            made.body.is_async = True
            return await calls.wait(made)

        unawaited.watched.add(call_async.__code__)
        function = call_async if self.source.is_async else call
        functools.update_wrapper(function, plain, updated=())
        members = marks(plain)
        vars(function).update(
            members, __wrapped__=plain, function=plain, options=self.options, for_agent=self.for_agent
        )
        # Other decorators copy attributes, so the mark says which function it belongs to.
        vars(function)["__crane_step__"] = (self, function.__code__)
        return function

    def _with(self, options: Mapping[str, Any]) -> "LocalStep":
        return LocalStep(
            self.source, merged(self.settings, options), self._bound, changed=merged(self.changed, options)
        )

    def _prepare_any(self, scope: Scope, given: dict[str, Any], function: Callable[[], Any]) -> Call:
        source = self.source
        owner, ignored = source.parameters.owner, source.parameters.ignored
        for name, value in given.items():
            if type(value) not in LEAVES and name != owner and callers.is_context(value, name in ignored):
                given[name] = Supplied(value)
        check_input = source.look_up and source.look_up.check
        call = calls.prepare(scope, self.form, source.parameters, given, source.returns, _ADVICE, check_input)
        call.body.function = function
        call.body.is_async, call.origin = source.is_async, source.origin
        for value in given.values():
            if type(value) not in LEAVES:
                call.watch = Watch.of(call, given, source.parameters)
                break
        return call

    def _prepare_in_job(self, scope: Scope, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Call | None:
        """`None` if the job of a thread pool has to call the plain function."""
        if not pool_jobs.is_job(scope):
            return self.prepare(scope, args, kwargs)
        if pool_jobs.has_outlived(scope):
            self._check_unrecorded(scope)
            pool_jobs.run_plainly(scope, self.source.what, pool_jobs.OUTLIVED)
            return None
        try:
            call = self.prepare(scope, args, kwargs)
            calls.check_twins(call)
        except TypeError as error:
            if self.form.is_protected or not is_misuse(error) or replay_worker.is_active():
                raise
            return None
        return call

    def _check_unrecorded(self, scope: Scope | None = None) -> None:
        replay_worker.refuse_unrecorded(self.source.what)
        is_in_worker = hosts or (is_in_tool.get() and (self.form.reconciles or self.form.question))
        if is_in_worker and self.form.is_protected:
            option = "approve=True" if self.form.needs_approval else "idempotent=False"
            option = "@crane.transaction" if self.form.transaction else "reconcile" if self.form.reconciles else option
            error = RuntimeError(
                f"{self.source.what} has {option}, but is called outside of a workflow, where Crane cannot enforce "
                "that; call it from a workflow (in a thread, through asyncio.to_thread or "
                f"contextvars.copy_context().run), or skip that protection with {self.source.name}.function(...)"
            )
            raise misused(error, scope or pool_jobs.suspect())


class _Method:
    """A step in a class. Unlike a function, it passes the object on to `options` and `function`."""

    _function: Any

    def __init__(self, unbound: LocalStep) -> None:
        self._step = unbound
        function = unbound.as_function()
        functools.update_wrapper(self, function)
        # With these, `inspect` takes it for a function, and sees whether that is async.
        for name in ("__code__", "__defaults__", "__kwdefaults__"):
            setattr(self, name, getattr(function, name))
        self.__signature__ = signature(function)
        vars(self)["_function"] = function

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        if instance is None:
            return self._function
        bound = self._step.bind(instance).as_function()
        for name in ("__name__", "__doc__"):
            setattr(bound, name, getattr(self._function, name))
        own = {name: getattr(bound, name) for name in ("__wrapped__", "__crane_step__", "function", "options")}
        bound.__dict__.update(marks(MethodType(self._function, instance)) | own)
        return bound

    def __setattr__(self, name: str, value: object) -> None:
        """A decorator above the step marks this object, and looks for its mark on the method."""
        vars(self)[name] = value
        if "_function" in vars(self):
            setattr(self._function, name, value)

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        return self._function(*args, **kwargs)


def step_of(function: Any) -> LocalStep | None:
    """The step that a function is, unless another decorator is around it."""
    if inspect.ismethod(function) and (unbound := step_of(function.__func__)):
        return unbound.bind(function.__self__)
    found, code = getattr(function, "__crane_step__", (None, None))
    return found if code is getattr(function, "__code__", None) else None

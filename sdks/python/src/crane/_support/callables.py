"""What a function, a method, a `functools.partial` or a callable object says about itself."""

import functools
import inspect
import sys
from collections.abc import Callable, Collection, Mapping
from types import SimpleNamespace
from typing import Any, Protocol, TypeVar, cast, get_type_hints

T = TypeVar("T", covariant=True)


class _AnyFunction(Protocol[T]):
    """Like `Callable[..., T]`, which would leave the parameters of a lambda unknown to a strict type checker."""

    @property
    def __call__(self) -> Callable[..., T]: ...


OfArguments = Callable[[Any], T] | Callable[[Any, Any], T] | Callable[[Any, Any, Any], T] | _AnyFunction[T]
"""A function of some arguments of a call."""


class Described:
    """The name, the documentation and the open parameters of a callable."""

    def __init__(self, function: Callable[..., Any]) -> None:
        owner: Any = function
        bound: set[str] = set()
        while isinstance(owner, functools.partial):
            partial = cast("functools.partial[Any]", owner)
            bound.update(partial.keywords)
            owner = partial.func
        is_object = not (inspect.isroutine(owner) or inspect.isclass(owner) or hasattr(owner, "__wrapped__"))
        self._target: Any = owner.__call__ if is_object else owner
        self.name: str = _name(function) or _name(owner) or _name(type(cast(object, owner)))
        self.description = inspect.getdoc(self._target) if self._target.__doc__ else None
        self.description = self.description or inspect.getdoc(owner)
        self.is_async = inspect.iscoroutinefunction(self._target) or inspect.isasyncgenfunction(self._target)
        inner = inspect.unwrap(self._target)
        self.is_generator = inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner)
        self._signature = signature(function)
        self.parameters = [one for one in self._signature.parameters.values() if one.name not in bound]
        scope = getattr(function, "__qualname__", "").split(".")[-2:-1]
        is_in_class = inspect.isfunction(function) and scope not in ([], ["<locals>"])
        self.is_unbound_method = is_in_class and [one.name for one in self.parameters[:1]] in (["self"], ["cls"])
        try:
            self._hints: dict[str, Any] | None = get_type_hints(self._target, include_extras=True)
        except NameError:
            self._hints = None

    def hint(self, name: str) -> Any:
        """The type of a parameter, or of "return". Raises `NameError` if it has a name that does not exist."""
        if self._hints is not None:
            return self._hints.get(name, Any)
        parameter = self._signature.parameters.get(name)
        annotation = parameter.annotation if parameter else self._signature.return_annotation
        if annotation is inspect.Parameter.empty:
            return Any
        names: dict[str, Any] = getattr(inspect.unwrap(self._target), "__globals__", {})
        holder = SimpleNamespace(__annotations__={name: annotation})
        return get_type_hints(holder, names, include_extras=True)[name]


def _name(function: object) -> str:
    return getattr(function, "__name__", "")


def signature(function: Callable[..., Any]) -> inspect.Signature:
    """The signature of a function, also if its annotations name classes that do not exist yet."""
    if sys.version_info >= (3, 14):
        from annotationlib import Format

        # Otherwise a name that exists only for type checkers raises `NameError`.
        return inspect.signature(function, annotation_format=Format.FORWARDREF)
    return inspect.signature(function)


def marks(function: Any) -> dict[str, Any]:
    """The attributes that decorators have given a function or a method, and by which frameworks find it."""
    if not inspect.ismethod(function):
        return dict(vars(function)) if inspect.isfunction(function) else {}
    found = marks(function.__func__)
    # The function's own signature has `self`.
    return found | {"__signature__": signature(function)} if "__signature__" in found else found


class ByName:
    """A function that gets those arguments of a call which it names. `what` is its name in messages."""

    def __init__(self, function: Callable[..., Any], what: str) -> None:
        self.function = function
        self.what = what
        self.described = Described(function)
        parameters = self.described.parameters
        for one in parameters:
            if one.kind in (one.POSITIONAL_ONLY, one.VAR_POSITIONAL):
                raise TypeError(f'invalid parameter "{one}" of {what}, which gets the arguments by name; name them')
        self.names = [one.name for one in parameters if one.kind is not one.VAR_KEYWORD]
        self.required = [one.name for one in parameters if one.name in self.names and one.default is one.empty]
        self._takes_all = len(self.names) < len(parameters)

    def check(self, known: Collection[str]) -> None:
        """Raises `TypeError` if it needs an argument that is not among these."""
        for name in self.required:
            if name not in known:
                names = ", ".join(sorted(known)) or "none"
                raise TypeError(f'{self.what} needs "{name}", which the call does not have; its arguments are {names}')

    def among(self, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """The arguments that it takes."""
        return {name: value for name, value in arguments.items() if self._takes_all or name in self.names}

    def call(self, arguments: Mapping[str, Any]) -> Any:
        """Calls it with those."""
        self.check(arguments)
        return self.function(**self.among(arguments))

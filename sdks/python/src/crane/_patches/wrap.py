"""Puts a hook in front of another library's function, so that code outside of workflows cannot tell."""

import builtins
import functools
import inspect
import logging
from collections.abc import Callable
from inspect import Parameter
from types import FunctionType, MethodType, ModuleType
from typing import Any, cast

from .._support import callables

log = logging.getLogger("crane")

_OF_ORIGINAL = ("__code__", "__defaults__", "__kwdefaults__")

Hook = Callable[..., Any]
"""Its positional-only parameters get the target's first arguments, however the caller has passed them.

A hook *around* a target gets the original first and all other arguments last, and calls it. A hook *before* one only
looks, and its errors are logged. For both, `frames.caller(2)` is the caller of the target.
"""


class Wrapper:
    """Stands for the function `name` of a class or a module. Raises if the hook does not fit that function.

    `inspect`, `mock` and `pickle` take it for the original. Where the hook does not apply, it leaves no frame on the
    stack, so warnings and asyncio's debug mode name the right caller.
    """

    __slots__ = ("__dict__", "__weakref__", "_applies", "_hook", "_is_around", "_leading", "_original", "_site")

    def __init__(self, owner: Any, name: str, hook: Hook, is_around: bool, applies: Callable[[], object]) -> None:
        # A library that had covered a wrapper may have put it back after its removal.
        while isinstance(earlier := owner.__dict__.get(name), Wrapper) and not earlier.is_active:
            earlier._restore(owner, name)
        self._original = function_of(owner, name)
        self._site = (owner, name, earlier)
        self._hook, self._is_around, self._applies = hook, is_around, applies
        self._leading = _leading_parameters(hook, is_around, self._original)
        # The methods of a class would hide this object's own.
        copied = () if isinstance(self._original, type) else functools.WRAPPER_UPDATES
        functools.update_wrapper(cast(Any, self), self._original, updated=copied)
        setattr(owner, name, self)

    @property
    def is_active(self) -> bool:
        """Whether the hook is still called."""
        return self._applies is not _never

    @property
    def is_lost(self) -> bool:
        """Whether the library's own function is back, as after the end of a mock that this wrapper had covered."""
        owner, name, _ = self._site
        present, home = owner.__dict__.get(name), getattr(owner, "__module__", owner.__name__)
        return type(present) is FunctionType and present.__globals__.get("__name__") == home

    def remove(self) -> None:
        """Restores the original. If another library has wrapped this wrapper, it stays and only passes calls on."""
        self._applies, (owner, name, _) = _never, self._site
        if owner.__dict__.get(name) is self:
            self._restore(owner, name)

    @property
    def __call__(self) -> Any:
        # As a property, it has returned before Python makes the call.
        return self._call_hook if self._applies() else self._original

    def __get__(self: Any, instance: object, owner: type | None = None) -> Any:
        # A mock in the place of a method does not get the object, so the hook's arguments would not fit.
        if not hasattr(self._original, "__get__"):
            return self._original
        return self if instance is None else MethodType(self, instance)

    @property
    def __class__(self) -> Any:  # pyright: ignore[reportIncompatibleMethodOverride]
        return self._original.__class__

    def __getattr__(self, name: str) -> Any:
        return getattr(self._original, name)

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self._original, name, value) if name in _OF_ORIGINAL else object.__setattr__(self, name, value)

    def __delattr__(self, name: str) -> None:
        delattr(self._original, name) if name in _OF_ORIGINAL else object.__delattr__(self, name)

    def __reduce__(self) -> str:
        return self.__qualname__

    def __repr__(self) -> str:
        return repr(self._original)

    def _call_hook(self, /, *args: Any, **kwargs: Any) -> Any:
        given, named, count = args, kwargs, len(self._leading)
        if len(args) < count:
            named = dict(kwargs)
            given += tuple(named.pop(name, default) for name, default in self._leading[len(args) :])
            if any(value is Parameter.empty for value in given):
                return self._original(*args, **kwargs)
        if self._is_around:
            return self._hook(self._original, *given, **named)
        try:
            self._hook(*given[:count])
        except Exception:
            log.debug("cannot look at a call of %s", self._site[1], exc_info=True)
        return self._original(*args, **kwargs)

    def _restore(self, owner: Any, name: str) -> None:
        if (own := self._site[2]) is None:
            delattr(owner, name)
        else:
            setattr(owner, name, own)


def function_of(owner: Any, name: str) -> Any:
    """What the name means in a class or a module, where it may also be a built-in. Raises `AttributeError`."""
    is_built_in = isinstance(owner, ModuleType) and name not in vars(owner) and hasattr(builtins, name)
    return getattr(builtins if is_built_in else owner, name)


def _never() -> bool:
    return False


def _leading_parameters(hook: Hook, is_around: bool, target: Any) -> list[tuple[str, object]]:
    """The keyword and the default of each argument that a hook takes by position. Raises `TypeError`."""
    wanted = [one for one in inspect.signature(hook).parameters.values() if one.kind is one.POSITIONAL_ONLY][is_around:]
    leading = [(one.name, one.default) for one in wanted]
    try:
        signature = callables.signature(target)
    except ValueError:
        # A compiled function may have no signature.
        return leading
    theirs = [one for one in signature.parameters.values() if one.kind <= one.POSITIONAL_OR_KEYWORD]
    takes_more = any(one.kind is one.VAR_POSITIONAL for one in signature.parameters.values())
    pairs = list(zip(wanted, theirs, strict=False))
    is_reordered = any(own.name != other.name and own.name in signature.parameters for own, other in pairs)
    if is_reordered or (len(theirs) < len(wanted) and not takes_more):
        raise TypeError(f"it has the parameters ({', '.join(signature.parameters)})")
    named = [("" if one.kind is one.POSITIONAL_ONLY else one.name, one.default) for _, one in pairs]
    return named + leading[len(named) :]

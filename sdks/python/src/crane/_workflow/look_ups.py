"""The function behind `reconcile`: which arguments it gets, and what its answer means. Nothing here uses the network.

A look-up runs in any worker, which has only the name of the step or tool and the recorded input of the call.
"""

import copy
import functools
import gc
import weakref
from collections.abc import Callable, Iterator, Mapping, Sized
from contextlib import suppress
from typing import Any, cast

from pydantic_core import from_json

from .._engine import borders, calls, lenient_outputs, recorded_errors
from .._engine.identity import Parameters
from .._engine.origins import place_of
from .._engine.recorded_outputs import Returns, typed
from .._engine.scope import current
from .._engine.warnings import misused
from .._errors import NoEffect, Permanent
from .._protocol import verdicts
from .._protocol.tool_context import Context
from .._serialization import numbers
from .._serialization.values import encode
from .._support.callables import ByName, Described
from .._support.redaction import hidden
from .._support.reloads import Definer
from .stubs import stubbed

_MESSAGE_CHARACTERS = 1000

defined: "weakref.WeakSet[LookUp]" = weakref.WeakSet()
"""All look-ups of this process."""

of_steps: "dict[str, list[weakref.ref[StepLookUp]]]" = {}
"""By the name of the step, the oldest first."""

listeners: list[Callable[[], None]] = []
"""They are called when a step with a look-up is defined."""


class LookUp:
    """The look-up of a tool or a step. `target` describes the function of that, and `what` names it."""

    def __init__(self, function: Callable[..., Any], what: str, target: Described, parameters: Parameters) -> None:
        self._caller = caller = ByName(function, f"the look-up of {what}")
        self.function = function
        self.name = caller.described.name
        self.is_async: bool = caller.described.is_async
        self._what = what
        self._target = target
        self._parameters = parameters
        self._contexts = [name for name in caller.names if _hint(caller.described, name) is Context]
        self._may_pack = False
        if not parameters.rest:
            caller.check([*parameters.names, *self._contexts])
        defined.add(self)

    def invoke(self, arguments: Mapping[str, Any], context: Context) -> object:
        """Calls the function with those arguments of the call that it names."""
        return stubbed(self)(**self._caller.among(arguments) | dict.fromkeys(self._contexts, context))

    def verdict(self, value: object, warn: Callable[[str], None]) -> bytes:
        """The output of a task whose function has returned this. Whatever is unclear decides nothing.

        `warn` gets the message for a result that arrives changed.
        """
        if isinstance(value, NoEffect):
            return encode({"no_effect": _short(verdicts.describe(value))})
        if isinstance(value, Permanent):
            return encode({"failed": {"message": _short(verdicts.describe(value)), **recorded_errors.details(value)}})
        if isinstance(value, BaseException):
            return unclear(f"the look-up has returned the error {verdicts.describe(value)}")
        if isinstance(value, Iterator):
            value = list(cast(Iterator[object], value))
        if value is None or value is False or (isinstance(value, Sized) and len(value) == 0):
            return encode({"nothing": "the look-up has found nothing"})
        advice = "return the result that the call would have had"
        if _hint(self._target, "return") is type(None):
            if value is True:
                return b'{"found":null}'
            advice = "return True, since the call has no result"
        try:
            found = self._returns.found(value, self._may_pack)
        except Exception as error:
            problem = f"the look-up has returned a {type(value).__name__} that does not fit {self._what}"
            return unclear(f"{problem}; {advice} ({str(error).partition('. It was recorded')[0]})")
        if not lenient_outputs.is_packed(found):
            hint = _hint(self._target, "return")
            if change := borders.change(self._caller.what, ("output",), value, hint, found):
                warn(change)
        return b'{"found":%b}' % found

    @functools.cached_property
    def _returns(self) -> lenient_outputs.OfStep:
        return lenient_outputs.of_step(self._what, self._target)


class StepLookUp(LookUp):
    """The look-up of a step, whose arguments are otherwise never read from the record."""

    def register(self, name: str, step: Callable[..., Any], has_undo: bool) -> None:
        """Lets workers find it by the name of its step. Raises `TypeError` if another worker could not use it."""
        if current.get():
            raise misused(
                TypeError(
                    f"{self._what} has a `reconcile` function but is defined while a workflow runs, so another worker "
                    "would not find it; define it in a module that is imported before the worker starts, "
                    'or use reconcile="ask"'
                )
            )
        for path in sorted(self._parameters.ignored):
            if (argument := path.partition(".")[0]) in self._caller.names and argument not in self._contexts:
                raise self._unrecorded(path)
        self._may_pack = not has_undo
        self.made, self._place = Definer(step), place_of(step)
        # A test may have left its step behind.
        if self._rival(name):
            gc.collect()
        if other := self._rival(name):
            raise TypeError(
                f"the functions at {other} and {self._place} are both the {self._what}, with different look-ups, and a "
                "worker could not tell which one a call needs; give each its own name, as with @crane.step(name=...)"
            )
        of_steps[name] = [weakref.ref(one) for one in (*_named(name), self)]
        for listener in listeners[:]:
            listener()

    def for_tool(self) -> LookUp:
        """The look-up for the calls that the node makes of the step, whose results are plain JSON."""
        plain = copy.copy(self)
        plain._may_pack = False
        return plain

    def arguments(self, input: Mapping[str, Any]) -> dict[str, Any]:
        """Reads the arguments that it names. A call from before an edit may lack one that has a default."""
        read = {name: self._type(name).read(encode(value)) for name, value in self._caller.among(input).items()}
        return {name: one for name, one in self._parameters.defaults.items() if name in self._caller.names} | read

    def check(self, given: Mapping[str, Any], input: bytes) -> None:
        """Refuses a call before it has an effect, if its look-up would not get the same arguments from the record."""
        recorded, given = from_json(numbers.as_stored(input)), self._parameters.defaults | dict(given)
        for name in self._caller.names:
            if name not in recorded and name not in self._contexts and (name in given or name in self._caller.required):
                raise misused(self._unrecorded(name))
        for name, value in self._caller.among(recorded).items():
            with suppress(Exception):
                if lenient_outputs.is_same(given[name], self._type(name).read(encode(value))):
                    continue
            raise misused(
                TypeError(
                    f'{self._caller.what} would not get the same "{name}" from the record as the step, a '
                    f"{type(given[name]).__name__}; declare the exact type of that parameter, or look the call up by "
                    "a plain argument or by crane.current().reference"
                )
            )
        if scope := current.get():
            taken = {name: given[name] for name in self._caller.among(recorded)}
            calls.warn_of_change(scope, borders.input_change(self._caller.what, taken, self._hint))

    def _type(self, name: str) -> Returns:
        return typed(f'argument "{name}"', self._hint(name))

    def _hint(self, name: str) -> Any:
        own = _hint(self._caller.described, name)
        return _hint(self._target, name) if own is Any else own

    def _rival(self, name: str) -> str | None:
        """Where another step of this name is defined with another look-up."""
        others = (one for one in _named(name) if one.function != self.function and not self.made.repeats(one.made))
        return next((one._place for one in others), None)

    def _unrecorded(self, name: str) -> TypeError:
        return TypeError(
            f'{self._caller.what} needs "{name}", which is not recorded, so another worker would not have it; '
            "name only recorded arguments, and take clients and connections from the module"
        )


def of_step(name: str, workflow: Definer) -> StepLookUp | None:
    """The latest. A script that is also imported has two, of which the one beside the served workflow is set up."""
    latest = _named(name)[::-1]
    return min(latest, key=lambda one: one.made.is_in_script != workflow.is_in_script, default=None)


def unclear(reason: str) -> bytes:
    """The output of a look that cannot tell whether there is anything to find."""
    return encode({"unclear": _short(reason)})


def _named(name: str) -> list[StepLookUp]:
    return [one for reference in of_steps.get(name, ()) if (one := reference())]


def _hint(function: Described, name: str) -> Any:
    with suppress(NameError):
        if name == "return" or any(one.name == name for one in function.parameters):
            return function.hint(name)
    return Any


def _short(message: str) -> str:
    return hidden(message)[:_MESSAGE_CHARACTERS]

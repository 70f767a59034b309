"""Finds the user's data in the context of a framework that the SDK does not know.

A context leads to much that the framework changes by itself, such as its metrics. So all public attributes count only
in the context, in the objects that it has directly, and in the user's own. Elsewhere only dictionaries of state count.
"""

from collections import deque
from collections.abc import Collection, Iterator
from contextlib import suppress
from types import SimpleNamespace
from typing import Any, cast

from .._serialization import frameworks
from .._serialization.frameworks import Keyed, Supplied, attributes
from .._serialization.packing import fields
from .._serialization.values import is_secret
from .._support.frames import owner_of_class
from .snapshots import is_constant, is_credential

_DEEPEST = 3


def data_of(argument: object, name: str, ignored: Collection[str]) -> object | None:
    """What a step can change in an argument, if that is the context of an unknown framework."""
    if isinstance(argument, Supplied):
        context = argument.context
        return cast(object, context) if isinstance(context, dict) else _Data(context, name, ignored)
    is_unknown = frameworks.context_member(argument) and not frameworks.is_theirs(argument)
    return _Data(argument, name, ignored) if is_unknown and owner_of_class(type(argument)) == "package" else None


class _Data(Keyed):
    """The data under keys such as "session.state", which leave out the underscores of private names."""

    def __init__(self, context: object, name: str, ignored: Collection[str]) -> None:
        super().__init__(context)
        self._holders: dict[str, object] = {}
        """By what their keys begin with."""
        self._objects: dict[int, object] = {id(context): context}
        """All that is not data, by its id."""
        self._states = dict(_further_states(context))
        held = [one.holder if isinstance(one, Keyed) else one for one in self._states.values()]
        self._objects |= {id(one): one for one in held}
        pending = [("", context)]
        for prefix, holder in pending:
            self._holders[prefix] = holder
            for key, value in _exposed(holder):
                if id(value) in self._objects or _is_data(value):
                    continue
                self._objects[id(value)] = value
                is_hidden = f"{name}.{prefix}{key}" in ignored or is_credential(key)
                is_open = _is_users(value) or owner_of_class(type(value)) == "package"
                if is_open and not is_hidden and not isinstance(value, type) and prefix.count(".") < _DEEPEST:
                    pending.append((f"{prefix}{key}.", value))

    def members(self) -> dict[Any, Any]:
        return self._states | {
            prefix + key: value
            for prefix, holder in self._holders.items()
            for key, value in _exposed(holder)
            if id(value) not in self._objects and _counts(holder, prefix.count("."), key, value)
        }

    def holders(self) -> list[object]:
        return [*self._holders.values()]

    def holder_of(self, key: Any) -> object:
        return self._place(key)[0]

    def get(self, key: Any) -> Any:
        return self._states[key] if key in self._states else getattr(*self._place(key))

    def put(self, key: Any, value: Any) -> None:
        object.__setattr__(*self._place(key), value)

    def remove(self, key: Any) -> None:
        with suppress(AttributeError):
            object.__delattr__(*self._place(key))

    def _place(self, key: str) -> tuple[object, str]:
        name = key.rpartition(".")[2]
        own = attributes(holder := self._holders[key.removesuffix(name)])
        return holder, f"_{name}" if name not in own and f"_{name}" in own else name


def _further_states(context: object) -> Iterator[tuple[str, object]]:
    """The state under its usual names that a search would miss: behind a property, or in a package's own class."""
    exposed = dict(_exposed(context))
    for name, state in frameworks.state_of(context) if frameworks.context_member(context) else ():
        value = exposed.get(name)
        if value is None or hasattr(value, "has_delta") or (fields(value) is not None and not _is_users(value)):
            yield name, state


def _exposed(holder: object) -> Iterator[tuple[str, object]]:
    """The public attributes, and the private ones behind a property or behind methods such as `get` and `set`."""
    cls, is_store = type(holder), _is_store(holder)
    for name, value in attributes(holder).items():
        if not name.startswith("_"):
            yield name, value
        elif isinstance(getattr(cls, name[1:], None), property) or (is_store and isinstance(value, dict)):
            yield name[1:], value


def _counts(holder: object, depth: int, key: str, value: object) -> bool:
    # What can be called is a tool or an agent, which counts its calls.
    if depth == 0 or _is_users(holder) or (depth == 1 and not callable(holder)):
        return True
    return isinstance(value, dict) and (depth == 1 or "state" in key or _is_store(holder))


def _is_store(holder: object) -> bool:
    return any(hasattr(type(holder), name) for name in ("set", "put", "set_state", "__setitem__"))


def _is_users(value: object) -> bool:
    return type(value) is SimpleNamespace or owner_of_class(type(value)) == "user"


def _is_data(value: object) -> bool:
    if value is None or issubclass(type(value), dict | list | set | deque) or is_secret(type(value)):
        return True
    return _is_users(value) if fields(value) is not None else is_constant(value)

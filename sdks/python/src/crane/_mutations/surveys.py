"""Tells where plain data has changed in the user's objects and closures, without storing any of it."""

import dis
import functools
import sys
from collections import deque
from collections.abc import Collection, Container, Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import islice
from types import CellType, CodeType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any, NamedTuple, cast

from .._serialization.frameworks import Keyed, attributes
from .._serialization.packing import fields
from .._support import frames
from .snapshots import LEAVES, is_constant

_MOST_SURVEYED = 5_000
_MOST_SEARCHED = 50_000
_MOST_ITEMS = 1_000
_CONTAINERS: Any = (dict, list, tuple, deque, set)
_ABSENT = object()
_SURPLUS = object()


class _Place(NamedTuple):
    path: str
    shown: str
    """The path up to the first dictionary, whose keys may be data that must not be stored."""

    def of(self, holder: object, key: object) -> "_Place":
        if type(key) is not str or type(holder) is set:
            return self
        if type(holder) is FunctionType:
            return _Place(key, key)
        path = f"{self.path}.{key}"
        return _Place(path, self.shown if self.shown != self.path or isinstance(holder, dict) else path)


class Survey:
    """What some values hold now, the outermost parts first, and apart from the objects with the ids in `skipped`."""

    def __init__(self, roots: Mapping[str, object], ignored: Collection[str], skipped: Container[int]) -> None:
        self._ignored = ignored
        self._found = [
            one for one in _walk(roots.items(), _MOST_SURVEYED, ignored, skipped) if type(one[1]) is not FunctionType
        ]

    def changes(self) -> Iterator[tuple[str, object]]:
        """The path of each change since then, and the object that has changed."""
        for place, holder, before in self._found:
            now = _content(holder) or {}
            for key in before | now:
                old, new = before.get(key, _ABSENT), now.get(key, _ABSENT)
                if old is new or not _is_plain(old if new is _ABSENT or new is None else new):
                    continue
                is_equal = type(old) is type(new) and type(new) in LEAVES and old == new
                if not is_equal and (changed := place.of(holder, key)).path not in self._ignored:
                    yield changed.shown, holder


def lasting(more: Iterable[object]) -> set[int]:
    """The ids of all that the user's modules and some `more` objects lead to."""
    modules = [
        vars(module) for module in list(sys.modules.values()) if type(module) is ModuleType and frames.is_users(module)
    ]
    values = [value for module in modules for name, value in list(module.items()) if not name.startswith("__")]
    return {id(holder) for _, holder, _ in _walk((("", one) for one in (*more, *values)), _MOST_SEARCHED, (), ())}


def _walk(
    roots: Iterable[tuple[str, object]], most: int, ignored: Collection[str], skipped: Container[int]
) -> Iterator[tuple[_Place, object, dict[Any, Any]]]:
    pending, seen = deque((_Place(name, name), value) for name, value in roots), set[int]()
    while pending and most > 0:
        place, value = pending.popleft()
        if id(value) in seen or id(value) in skipped or place.path in ignored:
            continue
        seen.add(id(value))
        if (content := _content(value)) is not None:
            most -= len(content)
            yield place, value, content
            pending += [(place.of(value, key), one) for key, one in content.items() if type(one) not in LEAVES]


def _content(value: Any) -> dict[Any, Any] | None:
    """What is directly inside. An object of a package, such as a client, is not looked into."""
    cls: Any = type(cast(object, value))
    # Another thread may be changing it, and a cell may be empty.
    with suppress(Exception):
        if issubclass(cls, _CONTAINERS):
            is_set = issubclass(cls, set)
            pairs = value.items() if issubclass(cls, dict) else zip(value, value) if is_set else enumerate(value)  # noqa: B905
            return {**dict(islice(pairs, _MOST_ITEMS)), _SURPLUS: max(0, len(value) - _MOST_ITEMS)}
        if cls is CellType:
            return {0: value.cell_contents}
        if cls is FunctionType:
            return _variables(value)
        if cls is MethodType:
            return {0: value.__self__}
        if cls is functools.partial:
            return {0: value.func, 1: value.args, **value.keywords}
        if issubclass(cls, Keyed):
            return value.members()
        if cls is SimpleNamespace or frames.owner_of_class(value if issubclass(cls, type) else cls) == "user":
            own = fields(value) or attributes(value)
            return {name: one for name, one in own.items() if not _is_derived(cls, name)}
    return {} if cls is CellType else None


def _is_derived(cls: type, name: str) -> bool:
    return name.startswith("__") or isinstance(vars(cls).get(name), functools.cached_property)


def _variables(function: FunctionType) -> dict[str, object]:
    """What a function has captured. A variable that it assigns is there as its cell."""
    code = function.__code__
    if not frames.is_users(sys.modules.get(function.__globals__.get("__name__", ""))):
        return {function.__name__: getattr(function, "__wrapped__", None)}
    parameters = reversed(code.co_varnames[: code.co_argcount])
    found: dict[str, object] = dict(zip(parameters, reversed(function.__defaults__ or ()), strict=False))
    for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
        with suppress(ValueError):
            found[name] = cell if name in _assigned(code) else cell.cell_contents
    return found


@functools.lru_cache(maxsize=1024)
def _assigned(code: CodeType) -> frozenset[str]:
    own = frozenset(one.argval for one in dis.get_instructions(code) if one.opname == "STORE_DEREF")
    return own.union(*(_assigned(one) for one in code.co_consts if isinstance(one, CodeType)))


def _is_plain(value: object) -> bool:
    if value is None or issubclass(type(value), (*_CONTAINERS, SimpleNamespace)):
        return True
    return fields(value) is not None or (is_constant(value) and not callable(value))

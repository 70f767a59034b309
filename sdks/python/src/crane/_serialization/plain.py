"""Values that consist of nothing but dictionaries, lists and JSON's scalars, of exactly those types.

They can be large, so built-in functions read them, without a Python call for each part. Where the functions here give
up, their callers take the general way, which has the same outcome for every value.
"""

import pickle
from collections.abc import Iterable
from itertools import chain, compress, islice, repeat
from operator import is_
from typing import Any

from pydantic_core import from_json, to_json

_KINDS = frozenset({dict, list, str, int, float, bool, type(None)})
_DEEPEST = 64
_NUMBER_SHAPES = bytes.maketrans(b"123456789[:- \n", b"000000000,,,,,")
_LONG_DIGITS = b"0" * 19
_SQUARE = bytes.maketrans(b"{}", b"[]")
_NOT_STRUCTURE = bytes(byte for byte in range(256) if byte not in b'"[]{}')


class _Nowhere:
    def write(self, data: object, /) -> None:
        pass


class _TypeCheck(pickle.Pickler):
    """Pickle asks `reducer_override` about every object that has not exactly a built-in type."""

    def reducer_override(self, obj: object, /) -> Any:
        raise ValueError


def is_built_in(value: object) -> bool:
    """Whether all parts are scalars, bytes, tuples, sets, lists or dictionaries, and none is of a subclass."""
    check = _TypeCheck(_Nowhere(), 5)
    # Without a memo it is twice as fast, and raises for a value that contains itself.
    check.fast = True
    try:
        check.dump(value)
    except (ValueError, RuntimeError, pickle.PicklingError):
        return False
    return True


def may_have_long_integer(data: bytes) -> bool:
    """Whether some JSON may have an integer above 64 bits."""
    shapes = data.translate(_NUMBER_SHAPES)
    return b"," + _LONG_DIGITS in shapes or shapes.startswith(_LONG_DIGITS)


def nests_deeper(data: bytes, levels: int) -> bool:
    """Whether some JSON has more than so many lists and dictionaries inside each other."""
    marks = data.replace(b"\\\\", b"").replace(b'\\"', b"").translate(_SQUARE, _NOT_STRUCTURE)
    # Most strings have no brackets, and need not be split off.
    brackets = b"".join(marks.replace(b'""', b"").split(b'"')[::2])
    for _ in range(levels):
        brackets = brackets.replace(b"[]", b"")
    return bool(brackets)


def round_trip(value: object) -> tuple[bytes, Any] | None:
    """The JSON of a list or a dictionary and what is read from it, if that is certainly the same in the record too."""
    if type(value) not in (dict, list) or not is_built_in(value):
        return None
    try:
        back = from_json(data := to_json(value))
    except ValueError:
        return None
    return (data, back) if value == back and b"Infinity" not in data and not may_have_long_integer(data) else None


class _Level:
    """The containers at one depth, with what they held."""

    def __init__(self, dicts: list[dict[Any, Any]], lists: list[list[Any]]) -> None:
        self._dicts, self._lists = dicts, lists
        self._held = self._read()
        self._first_item = len(dicts) + len(lists) + sum(self._held[: len(dicts)])

    def items(self) -> list[Any]:
        return self._held[self._first_item :]

    def is_current(self) -> bool:
        now, first = self._read(), self._first_item
        return now[:first] == self._held[:first] and all(map(is_, now[first:], self.items()))

    def contents(self) -> Iterable[tuple[int, Any]]:
        sizes, items = iter(self._held), iter(self.items())
        keys = islice(self._held, len(self._dicts) + len(self._lists), None)
        for members in self._dicts:
            yield id(members), {key: next(items) for key in islice(keys, next(sizes))}
        for listed in self._lists:
            yield id(listed), [*islice(items, next(sizes))]

    def _read(self) -> list[Any]:
        """All sizes, all keys and all items. It is one call, so no other thread changes anything meanwhile."""
        dicts, lists = self._dicts, self._lists
        values = map(dict[Any, Any].values, dicts)
        return list(chain(map(len, chain(dicts, lists)), chain.from_iterable(chain(dicts, values, lists))))


class PlainSnapshot:
    """What all containers in some plain values held at one moment. Their keys may be anything."""

    def __init__(self) -> None:
        self.containers: dict[int, Any] = {}
        """By their ids."""
        self._levels: list[_Level] = []

    @staticmethod
    def of(roots: Iterable[object]) -> "PlainSnapshot | None":
        """`None` unless the values are plain."""
        snapshot, values = PlainSnapshot(), list(roots)
        for _ in range(_DEEPEST):
            kinds = [*map(type, values)]
            if not (present := set(kinds)) <= _KINDS:
                break
            if dict not in present and list not in present:
                return snapshot
            dicts, lists = (snapshot._add(values, kinds, kind) if kind in present else [] for kind in (dict, list))
            try:
                snapshot._levels.append(level := _Level(dicts, lists))
            except RuntimeError:
                break
            values = level.items()
        return None

    def is_current(self) -> bool:
        """Whether every container still holds the same objects in the same order."""
        try:
            return all(level.is_current() for level in self._levels)
        except Exception:
            # A key has refused to be compared with another one.
            return False

    def contents(self) -> dict[int, Any]:
        """By the id of each container, a shallow copy of it as it was."""
        return dict(chain.from_iterable(level.contents() for level in self._levels))

    def _add(self, values: list[Any], kinds: list[Any], kind: type) -> list[Any]:
        """Returns the containers of one kind that are not known yet."""
        found = [*compress(values, map(is_, kinds, repeat(kind)))]
        new = dict(zip(map(id, found), found, strict=True))
        for known in new.keys() & self.containers.keys():
            del new[known]
        self.containers |= new
        return [*new.values()]

"""Snapshots of mutable values, the assignments that lead from one to the value's present state, and applying those.

An assignment has `path` for people, `at` with the keys that lead to its place, and one of these:

    set            the member at that place gets a value
    remove         the member is removed
    from, items    the list there has these items from an index on; with `copy`, a new list takes its place
    add, discard   the set there gains and loses members
"""

import re
from collections import deque
from collections.abc import Collection
from typing import Any, cast

from pydantic import BaseModel

from .._shapes import Path, dotted
from .._values import is_secret
from . import frameworks
from .frameworks import Keyed
from .packing import Unpackable, fields, pack, unpack

Change = dict[str, Any]

LEAVES = frozenset({str, int, float, bool, bytes, type(None)})
# The endings by which the node recognizes credentials.
_CREDENTIAL = re.compile(
    "(?:accesskey|apikey|authorization|cookie|credentials?|passphrase|passwd|password|privatekey|secret|secretkey"
    "|token)$"
)
_ABSENT: Any = object()


class Shot:
    """A container with what it held at one moment. Any other value stands for itself in a snapshot."""

    __slots__ = ("inside", "value")

    def __init__(self, value: Any, inside: "dict[Any, Any] | list[Any] | set[Any]") -> None:
        self.value = value
        self.inside = inside


def shoot(value: Any, seen: dict[int, object]) -> Any:
    """The snapshot of a value. `seen` has the containers so far, each of which is looked into only once."""
    if type(value) in LEAVES or id(value) in seen:
        return value
    seen[id(value)] = value
    if isinstance(value, list | tuple | deque):
        return Shot(value, [shoot(item, seen) for item in list(cast(Collection[Any], value))])
    if isinstance(value, set):
        return Shot(value, set(cast(set[Any], value)))
    if (members := _members(value)) is not None:
        return Shot(value, {key: shoot(item, seen) for key, item in members.items()})
    return value


class Comparison:
    """Collects the `changes` between snapshots and the present, and the reasons why some are `lost`."""

    def __init__(self, ignored: Collection[str]) -> None:
        self.changes: list[Change] = []
        self.lost: list[str] = []
        self._ignored = ignored

    def look(self, shot: Any, at: tuple[Any, ...]) -> None:
        """Compares a container with its snapshot."""
        if not isinstance(shot, Shot):
            return
        try:
            if isinstance(shot.inside, dict):
                self._look_at_members(shot.value, shot.inside, at)
            elif isinstance(shot.inside, list):
                self._look_at_items(shot.inside, list(shot.value), at)
            elif shot.inside != shot.value:
                gained, dropped = [*shot.value - shot.inside], [*shot.inside - shot.value]
                self._add(at, {"add": self._pack(gained, at), "discard": self._pack(dropped, at)})
        except Unpackable as error:
            self.lost.append(f"{error}, which cannot be stored")

    def _look_at_members(self, holder: object, before: dict[Any, Any], at: tuple[Any, ...]) -> None:
        now = _members(holder) or {}
        for key in before.keys() - now.keys():
            if self._keeps(holder, _path((*at, key)), None):
                self._add((*at, key), {"remove": True})
        for key, value in now.items():
            old, place = before.get(key, _ABSENT), (*at, key)
            is_kept = _is_itself(old, value)
            if (is_kept and not isinstance(old, Shot)) or _is_equal(old, value):
                continue
            if not self._keeps(holder, _path(place), value):
                continue
            if is_kept:
                self.look(old, place)
            else:
                self._assign(old, value, place)

    def _assign(self, old: Any, value: Any, at: tuple[Any, ...]) -> None:
        try:
            before: list[Any] = old.inside if isinstance(old, Shot) and type(old.value) is list else []  # pyright: ignore[reportAssignmentType]
            if before and type(value) is list and _is_equal(old, cast(list[Any], value)[: len(before)]):
                items = self._pack(cast(list[Any], value)[len(before) :], at)
                self._add(at, {"from": len(before), "items": items, "copy": True})
            else:
                self._add(at, {"set": self._pack(value, at)})
        except Unpackable as error:
            self.lost.append(f"{error}, which cannot be stored")

    def _look_at_items(self, before: list[Any], now: list[Any], at: tuple[Any, ...]) -> None:
        for place, (old, item) in enumerate(zip(before, now, strict=False)):
            if old is item:
                continue
            if _is_itself(old, item):
                self.look(old, (*at, place))
            elif len(now) == len(before):
                self._assign(None, item, (*at, place))
            else:
                self._add(at, {"from": place, "items": self._pack(now[place:], at)})
                return
        if len(now) != len(before):
            kept = min(len(now), len(before))
            self._add(at, {"from": kept, "items": self._pack(now[kept:], at)})

    def _add(self, at: tuple[Any, ...], change: Change) -> None:
        self.changes.append({"path": dotted(_path(at)), "at": pack(list(at), _path(at)), **change})

    def _pack(self, value: object, at: tuple[Any, ...]) -> Any:
        return pack(value, _path(at), self._keeps)

    def _keeps(self, holder: object, path: Path, value: object) -> bool:
        name = str(path[-1])
        if (name.startswith("_") and not isinstance(holder, dict)) or frameworks.is_derived(holder, name):
            return False
        if self._ignored and dotted(tuple(part for part in path if isinstance(part, str))) in self._ignored:
            return False
        may_hold_text = not isinstance(value, int | float | None)
        if is_secret(value) or (may_hold_text and _CREDENTIAL.search(re.sub("[^a-z]", "", name.lower()))):
            self.lost.append(f"{dotted(path)} may be a credential, which is never stored")
        elif name.startswith("temp:") and isinstance(holder, Keyed):
            self.lost.append(f"{dotted(path)} is temporary, and so never stored")
        else:
            return True
        return False


def apply(change: Change, holder: Any, keys: list[Any]) -> None:
    """Makes a change at the place to which the keys lead from the holder. Raises if the value has no such place."""
    for key in keys[:-1]:
        holder = _get(holder, key)
    key = keys[-1]
    if "set" in change:
        _put(holder, key, unpack(change["set"]))
    elif "remove" in change:
        _remove(holder, key)
    elif "add" in change:
        _get(holder, key).difference_update(unpack(change["discard"]))
        _get(holder, key).update(unpack(change["add"]))
    else:
        items, added = _get(holder, key), unpack(change["items"])
        if len(items) < change["from"]:
            raise IndexError("the list is shorter than it was")
        if change.get("copy"):
            _put(holder, key, items[: change["from"]] + added)
            return
        while len(items) > change["from"]:
            items.pop()
        items.extend(added)


def _members(value: Any) -> dict[Any, Any] | None:
    if isinstance(value, dict):
        return dict(cast(dict[Any, Any], value))
    return value.members() if isinstance(value, Keyed) else fields(value)


def _path(at: tuple[Any, ...]) -> Path:
    return tuple(key if type(key) is int else str(key) for key in at)


def _is_itself(old: Any, value: Any) -> bool:
    """Whether a place still holds the same object, or an equal text or number."""
    held = old.value if isinstance(old, Shot) else old
    return held is value or (type(held) in LEAVES and type(held) is type(value) and held == value)


def _is_equal(old: Any, value: Any) -> bool:
    """Whether a value has the content of a snapshot."""
    if not isinstance(old, Shot):
        return _is_itself(old, value)
    if type(old.value) is not type(value):
        return False
    if isinstance(old.inside, set):
        return old.inside == value
    if isinstance(old.inside, list):
        return len(old.inside) == len(value) and all(map(_is_equal, old.inside, list(value)))
    now = _members(value) or {}
    return now.keys() == old.inside.keys() and all(_is_equal(item, now[key]) for key, item in old.inside.items())


def _get(holder: Any, key: Any) -> Any:
    if isinstance(holder, Keyed):
        return holder.get(key)
    return cast(Any, holder)[key] if isinstance(holder, dict | list | tuple | deque) else getattr(holder, key)


def _put(holder: Any, key: Any, value: object) -> None:
    if isinstance(holder, Keyed):
        holder.put(key, value)
    elif isinstance(holder, dict | list | deque):
        cast(Any, holder)[key] = value
    elif isinstance(holder, BaseModel):
        is_extra = key not in type(holder).model_fields and holder.model_extra is not None
        cast(dict[str, Any], holder.model_extra if is_extra else vars(holder))[key] = value
        holder.model_fields_set.add(key)
    else:
        object.__setattr__(holder, key, value)


def _remove(holder: Any, key: Any) -> None:
    if isinstance(holder, Keyed):
        holder.remove(key)
    elif isinstance(holder, dict):
        cast(dict[Any, Any], holder).pop(key, None)
    elif hasattr(holder, key):
        delattr(holder, key)

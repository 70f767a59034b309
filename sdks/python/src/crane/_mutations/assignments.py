"""Makes recorded changes again. Each is an assignment, so making it twice is harmless.

It has `path` for people, `at` with the keys that lead to its place, and one of these:

    set            the member at that place gets a value
    remove         the member is removed
    from, items    the list there has these items from an index on; with `copy`, a new list takes its place
    add, discard   the set there gains and loses members
    last           these keys of the dictionary there move to its end

An object keeps its identity, since other code may refer to it. Its *origin* is the place that it had before the step,
and the mark of its content then; an object that the step has made has only the place where it was assigned first.

    same           for parts of the new value, the keys from `at` on, and the origin of the object that belongs there
    if             the origin of an object that has left its place; without that object, the change is already made
"""

import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any, cast

from .._serialization.frameworks import Keyed
from .._serialization.packing import put, unpack
from .._serialization.values import encode_plain
from .snapshots import Change, Comparison, Keys


class Latest:
    """Which call has last assigned each member. Threads may get their recorded changes in any order."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self._ends: dict[tuple[int, object], tuple[float, object]] = {}

    def admits(self, holder: object, key: object, seq: float) -> bool:
        """Notes an assignment by the call that has ended at `seq`, unless a later call has made one."""
        holder = holder.holder_of(key) if isinstance(holder, Keyed) else holder
        if (known := self._ends.get((id(holder), key))) and known[0] > seq:
            return False
        self._ends[id(holder), key] = (seq, holder)
        return True


class Assignments:
    """The changes of one call, in the values that `roots` has by name. `before` takes snapshots of those."""

    def __init__(self, changes: list[Change], roots: dict[str, Any], before: Callable[[], Comparison]) -> None:
        self._roots = roots
        self._before = before() if any("same" in one or "if" in one for one in changes) else None
        self._snapshots = {at: snapshot for snapshot, at in self._before.places.items()} if self._before else {}

    def make(self, change: Change) -> None:
        """Makes the next of them. Raises if the values have no such place."""
        if "if" in change and self._original(*change["if"]) is None:
            return
        at = tuple(unpack(change["at"]))
        same = change.get("same", ())
        if same and self._is_made(change, at):
            # An equal object may still be another one.
            same = [one for one in same if not one[0] and not isinstance(self._find(at[:-1]), list | deque)]
        else:
            _assign(change, self._find(at[:-1]), at[-1])
        for keys, *origin in same:
            if (original := self._original(*origin)) is not None:
                *way, key = *at, *unpack(keys)
                put(self._find(tuple(way)), key, original)

    def make_unless_outdated(self, change: Change, latest: Latest, seq: float) -> None:
        """Like `make`, but it leaves a member alone that a later call has set or removed."""
        *way, key = unpack(change["at"])
        is_whole = ("set" in change or "remove" in change) and "if" not in change
        with latest.lock:
            if not is_whole or latest.admits(self._find(tuple(way)), key, seq):
                self.make(change)

    def _original(self, keys: Any, mark: int | None = None) -> Any:
        at = tuple(unpack(keys))
        if mark is None:
            return self._find(at)
        snapshot = self._snapshots.get(at)
        return snapshot.value if snapshot and self._before and self._before.mark(snapshot, at) == mark else None

    def _is_made(self, change: Change, at: Keys) -> bool:
        assert self._before
        with suppress(Exception):
            now, wanted = self._find(at), change["set" if "set" in change else "items"]
            packed = self._before.pack(now if "set" in change else list(now)[change["from"] :], at)
            return encode_plain(packed) == encode_plain(wanted)
        return False

    def _find(self, at: Keys) -> Any:
        found: Any = self._roots
        for key in at:
            found = _get(found, key)
        return found


def _assign(change: Change, holder: Any, key: Any) -> None:
    """Removes a member, if it is there."""
    if "set" in change:
        put(holder, key, unpack(change["set"]))
    elif "remove" in change:
        remove(holder, key)
    elif "add" in change:
        _get(holder, key).difference_update(unpack(change["discard"]))
        _get(holder, key).update(unpack(change["add"]))
    elif "last" in change:
        members = _get(holder, key)
        for moved in filter(members.__contains__, unpack(change["last"])):
            members[moved] = members.pop(moved)
    else:
        items, added = _get(holder, key), unpack(change["items"])
        if len(items) < change["from"]:
            raise IndexError("the list is shorter than it was")
        if change.get("copy"):
            put(holder, key, items[: change["from"]] + added)
            return
        while len(items) > change["from"]:
            items.pop()
        items.extend(added)


def _get(holder: Any, key: Any) -> Any:
    if isinstance(holder, Keyed):
        return holder.get(key)
    return cast(Any, holder)[key] if isinstance(holder, dict | list | tuple | deque) else getattr(holder, key)


def remove(holder: Any, key: Any) -> None:
    if isinstance(holder, Keyed):
        holder.remove(key)
    elif isinstance(holder, dict):
        cast(dict[Any, Any], holder).pop(key, None)
    elif hasattr(holder, key):
        delattr(holder, key)

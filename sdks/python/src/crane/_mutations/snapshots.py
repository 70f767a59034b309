"""Snapshots of mutable values, and the `assignments` that lead from one to the value's present state."""

import functools
import itertools
import re
import zlib
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, cast

from .._serialization import frameworks
from .._serialization.frameworks import Keyed
from .._serialization.packing import Unpackable, fields, pack
from .._serialization.shapes import Path, dotted
from .._serialization.values import is_secret

Change = dict[str, Any]
Keys = tuple[Any, ...]

LEAVES = frozenset({str, int, float, bool, bytes, type(None)})
# The endings by which the node recognizes credentials.
_CREDENTIAL = re.compile(
    "(?:accesskey|apikey|authorization|cookie|credentials?|passphrase|passwd|password|privatekey|secret|secretkey"
    "|token)$"
)
_ABSENT: Any = object()


class Snapshot:
    """A container with what it held at one moment. Any other value stands for itself in a snapshot."""

    __slots__ = ("inside", "value")

    def __init__(self, value: Any, inside: "dict[Any, Any] | list[Any] | set[Any]") -> None:
        self.value = value
        self.inside = inside


def take_snapshot(value: Any, seen: dict[int, object], earlier: Mapping[int, Any] | None = None) -> Any:
    """The snapshot of a value. `seen` has those of the containers so far, each of which is looked into only once.

    With `earlier`, which has a copy of each container by its id, it shows the moment of those copies.
    """
    if type(value) in LEAVES:
        return value
    if id(value) in seen:
        return seen[id(value)]
    seen[id(value)] = snapshot = value
    content = earlier[id(value)] if earlier else value
    if isinstance(value, list | tuple | deque):
        snapshot = Snapshot(value, [take_snapshot(item, seen, earlier) for item in list(content)])
    elif isinstance(value, set):
        snapshot = Snapshot(value, set(cast(set[Any], value)))
    elif (members := _members(content)) is not None:
        snapshot = Snapshot(value, {key: take_snapshot(item, seen, earlier) for key, item in members.items()})
    seen[id(cast(object, value))] = snapshot
    return snapshot


def is_constant(snapshot: object) -> bool:
    """Whether a part of a snapshot cannot change itself: a tuple, or a value that is hashed by its content."""
    if isinstance(snapshot, Snapshot):
        return isinstance(snapshot.value, tuple)
    return type(snapshot).__hash__ not in (None, object.__hash__)


class Comparison:
    """Collects the `changes` between the snapshots of some roots and the present, and why some are `lost`."""

    def __init__(self, roots: Mapping[Keys, Any], seen: Mapping[int, object], ignored: Collection[str]) -> None:
        self.changes: list[Change] = []
        self.lost: list[str] = []
        self.holders: dict[str, int] = {}
        """For the path of each change, the id of the container that has changed."""
        self._holder = 0
        self._roots = roots
        self._seen = seen
        self._ignored = ignored
        self._looked: set[int] = set()
        self._new: dict[int, Keys] = {}
        """Where each container was first met that the snapshots do not have."""
        self._has_displaced = False
        self._marks: dict[int, int] = {}

    def compare(self) -> None:
        """Collects them."""
        for at, snapshot in self._roots.items():
            self._look(snapshot, at)
        # What has left its place is changed there first, the innermost before the others.
        for snapshot, at in list(self.places.items()) if self._has_displaced else ():
            later, self.changes, self._new = self.changes, [], {}
            self._look(snapshot, at)
            if self.changes:
                later[:0] = [change | {"if": self._origin(snapshot)} for change in self.changes]
            self.changes = later

    @functools.cached_property
    def places(self) -> dict[Snapshot, Keys]:
        """Where each container of the snapshots was, unless it is never stored."""
        places: dict[Snapshot, Keys] = {}
        pending = list(self._roots.items())[::-1]
        while pending:
            at, snapshot = pending.pop()
            if isinstance(snapshot, Snapshot) and snapshot not in places:
                places[snapshot] = at
                pending += [
                    ((*at, key), item) for key, item in self._stored(snapshot, at) if isinstance(item, Snapshot)
                ][::-1]
        return places

    def mark(self, snapshot: Any, at: Keys) -> int:
        """A checksum of what a snapshot holds, by which a replay recognizes the object."""
        if not isinstance(snapshot, Snapshot):
            return zlib.crc32(ascii(snapshot if type(snapshot) in LEAVES else type(snapshot).__name__).encode())
        if id(snapshot) not in self._marks:
            inside = [(str(key), self.mark(item, (*at, key))) for key, item in self._stored(snapshot, at)]
            self._marks[id(snapshot)] = zlib.crc32(ascii((type(snapshot.value).__name__, inside)).encode())
        return self._marks[id(snapshot)]

    def pack(self, value: object, at: Keys) -> Any:
        """The form in which a value at this place is stored."""
        return pack(value, _path(at), self._keeps)

    def _look(self, snapshot: Any, at: Keys) -> None:
        if not isinstance(snapshot, Snapshot) or id(snapshot) in self._looked:
            return
        self._looked.add(id(snapshot))
        outer, self._holder = self._holder, _identity(snapshot.value)
        try:
            if isinstance(snapshot.inside, dict):
                self._look_at_members(snapshot.value, snapshot.inside, at)
            elif isinstance(snapshot.inside, list):
                self._look_at_items(snapshot.inside, list(snapshot.value), at)
            elif snapshot.inside != snapshot.value:
                gained, dropped = [*snapshot.value - snapshot.inside], [*snapshot.inside - snapshot.value]
                self._add(at, {"add": self.pack(gained, at), "discard": self.pack(dropped, at)})
        except Unpackable as error:
            self.lost.append(f"{error}, which cannot be stored")
        self._holder = outer

    def _look_at_members(self, holder: object, before: dict[Any, Any], at: Keys) -> None:
        now = _members(holder) or {}
        for key in before.keys() - now.keys():
            self._has_displaced |= isinstance(before[key], Snapshot)
            if self._keeps(holder, _path((*at, key)), None):
                self._add((*at, key), {"remove": True})
        for key, value in now.items():
            old = before.get(key, _ABSENT)
            is_kept = _is_itself(old, value)
            if is_kept and not isinstance(old, Snapshot):
                continue
            place = (*at, key)
            if is_kept and self._hides(holder, _path(place), value) is None:
                self._look(old, place)
                continue
            self._has_displaced |= isinstance(old, Snapshot) and not is_kept
            if not self._is_equal(old, value) and self._keeps(holder, _path(place), value):
                self._assign(old, value, place)
        if isinstance(holder, dict) and (keys := list(now)) != list(before):
            assigned = iter([key for key in before if key in now] + [key for key in keys if key not in before])
            if moved := list(itertools.dropwhile(lambda key: key in assigned, keys)):
                self._add(at, {"last": pack(moved, _path(at))})

    def _assign(self, old: Any, value: Any, at: Keys) -> None:
        try:
            before: list[Any] = old.inside if isinstance(old, Snapshot) and type(old.value) is list else []  # pyright: ignore[reportAssignmentType]
            is_new_list = type(value) is list and id(cast(object, value)) not in self._seen
            if before and is_new_list and self._is_equal(old, cast(list[Any], value)[: len(before)]):
                self._new[id(cast(object, value))] = at
                self._add_items(cast(list[Any], value), len(before), at, copy=True)
            else:
                self._add(at, {"set": self.pack(cast(object, value), at)}, [(at, cast(object, value))])
        except Unpackable as error:
            self.lost.append(f"{error}, which cannot be stored")

    def _look_at_items(self, before: list[Any], now: list[Any], at: Keys) -> None:
        for place, (old, item) in enumerate(zip(before, now, strict=False)):
            if old is item:
                continue
            if _is_itself(old, item):
                self._look(old, (*at, place))
                continue
            self._has_displaced = True
            if len(now) != len(before):
                self._add_items(now, place, at)
                return
            self._assign(None, item, (*at, place))
        if len(now) != len(before):
            self._has_displaced |= len(now) < len(before)
            self._add_items(now, min(len(now), len(before)), at)

    def _add_items(self, items: list[Any], first: int, at: Keys, **more: bool) -> None:
        placed = [((*at, place), items[place]) for place in range(first, len(items))]
        self._add(at, {"from": first, "items": self.pack(items[first:], at), **more}, placed)

    def _add(self, at: Keys, change: Change, values: Iterable[tuple[Keys, object]] = ()) -> None:
        same = [[pack(list(place[len(at) :]), ()), *origin] for one in values for place, origin in self._same(*one)]
        self.changes.append({"path": dotted(_path(at)), "at": pack(list(at), _path(at)), **change})
        self.holders[self.changes[-1]["path"]] = self._holder
        if same:
            self.changes[-1]["same"] = same

    def _same(self, at: Keys, value: Any) -> Iterator[tuple[Keys, list[Any]]]:
        """The containers in a new value that exist elsewhere too, with their origins."""
        if type(value) in LEAVES or isinstance(value, tuple):
            return
        if isinstance(old := self._seen.get(id(value)), Snapshot) and old in self.places:
            yield at, self._origin(old)
        elif id(value) in self._new:
            yield at, [pack(list(self._new[id(value)]), ())]
        elif isinstance(value, list | deque | set) or _members(value) is not None:
            self._new[id(cast(object, value))] = at
            inside = _members(value) or (list(cast(Any, value)) if isinstance(value, list | deque) else [])
            for key, item in self._stored(Snapshot(value, inside), at):
                yield from self._same((*at, key), item)

    def _origin(self, snapshot: Snapshot) -> list[Any]:
        at = self.places[snapshot]
        return [pack(list(at), _path(at)), self.mark(snapshot, at)]

    def _stored(self, snapshot: Snapshot, at: Keys) -> Iterable[tuple[Any, Any]]:
        if not isinstance(snapshot.inside, dict):
            return enumerate(snapshot.inside) if isinstance(snapshot.inside, list) else ()
        return [
            (key, one)
            for key, one in snapshot.inside.items()
            if self._hides(snapshot.value, _path((*at, key)), one) is None
        ]

    def _keeps(self, holder: object, path: Path, value: object) -> bool:
        if reason := self._hides(holder, path, value):
            self.lost.append(f"{dotted(path)} {reason}")
        return reason is None

    def _hides(self, holder: object, path: Path, value: object) -> str | None:
        """Why a member is never stored. The text is empty if the user knows that."""
        name = str(path[-1])
        if frameworks.is_derived(holder, name) or (name.startswith("_") and not isinstance(holder, dict)):
            return ""
        if self._ignored and dotted(tuple(part for part in path if isinstance(part, str))) in self._ignored:
            return ""
        may_hold_text = not isinstance(value, int | float | None)
        if is_secret(value) or (may_hold_text and is_credential(name)):
            return "may be a credential, which is never stored"
        is_temporary = name.startswith("temp:") and isinstance(holder, Keyed)
        return "is temporary, and so never stored" if is_temporary else None

    def _is_equal(self, old: Any, value: Any) -> bool:
        """Whether a value has the content of a snapshot, and nothing in it that has come from another place."""
        if not isinstance(old, Snapshot):
            return _is_itself(old, value)
        if type(old.value) is not type(value) or self._seen.get(id(value), old) is not old:
            return False
        if isinstance(old.inside, set):
            return old.inside == value
        if isinstance(old.inside, list):
            return len(old.inside) == len(value) and all(map(self._is_equal, old.inside, list(value)))
        now = _members(value) or {}
        return list(now) == list(old.inside) and all(map(self._is_equal, old.inside.values(), now.values()))


def _members(value: Any) -> dict[Any, Any] | None:
    if isinstance(value, dict):
        return dict(cast(dict[Any, Any], value))
    return value.members() if isinstance(value, Keyed) else fields(value)


def _identity(container: object) -> int:
    return id(container.holder if isinstance(container, Keyed) else container)


def _path(at: Keys) -> Path:
    return tuple(key if type(key) is int else str(key) for key in at)


def _is_itself(old: Any, value: Any) -> bool:
    """Whether a place still holds the same object, or an equal text or number."""
    held = old.value if isinstance(old, Snapshot) else old
    return held is value or (type(held) in LEAVES and type(held) is type(value) and held == value)


@functools.lru_cache(maxsize=1024)
def is_credential(name: str) -> bool:
    """Whether a member with this name may hold a secret."""
    return bool(_CREDENTIAL.search(re.sub("[^a-z]", "", name.lower())))

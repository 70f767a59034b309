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


class Shot:
    """A container with what it held at one moment. Any other value stands for itself in a snapshot."""

    __slots__ = ("inside", "value")

    def __init__(self, value: Any, inside: "dict[Any, Any] | list[Any] | set[Any]") -> None:
        self.value = value
        self.inside = inside


def shoot(value: Any, seen: dict[int, object], earlier: Mapping[int, Any] | None = None) -> Any:
    """The snapshot of a value. `seen` has those of the containers so far, each of which is looked into only once.

    With `earlier`, which has a copy of each container by its id, it shows the moment of those copies.
    """
    if type(value) in LEAVES:
        return value
    if id(value) in seen:
        return seen[id(value)]
    seen[id(value)] = shot = value
    content = earlier[id(value)] if earlier else value
    if isinstance(value, list | tuple | deque):
        shot = Shot(value, [shoot(item, seen, earlier) for item in list(content)])
    elif isinstance(value, set):
        shot = Shot(value, set(cast(set[Any], value)))
    elif (members := _members(content)) is not None:
        shot = Shot(value, {key: shoot(item, seen, earlier) for key, item in members.items()})
    seen[id(cast(object, value))] = shot
    return shot


def is_constant(shot: object) -> bool:
    """Whether a part of a snapshot cannot change itself: a tuple, or a value that is hashed by its content."""
    if isinstance(shot, Shot):
        return isinstance(shot.value, tuple)
    return type(shot).__hash__ not in (None, object.__hash__)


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
        for at, shot in self._roots.items():
            self._look(shot, at)
        # What has left its place is changed there first, the innermost before the others.
        for shot, at in list(self.places.items()) if self._has_displaced else ():
            later, self.changes, self._new = self.changes, [], {}
            self._look(shot, at)
            if self.changes:
                later[:0] = [change | {"if": self._origin(shot)} for change in self.changes]
            self.changes = later

    @functools.cached_property
    def places(self) -> dict[Shot, Keys]:
        """Where each container of the snapshots was, unless it is never stored."""
        places: dict[Shot, Keys] = {}
        pending = list(self._roots.items())[::-1]
        while pending:
            at, shot = pending.pop()
            if isinstance(shot, Shot) and shot not in places:
                places[shot] = at
                pending += [((*at, key), item) for key, item in self._stored(shot, at) if isinstance(item, Shot)][::-1]
        return places

    def mark(self, shot: Any, at: Keys) -> int:
        """A checksum of what a snapshot holds, by which a replay recognizes the object."""
        if not isinstance(shot, Shot):
            return zlib.crc32(ascii(shot if type(shot) in LEAVES else type(shot).__name__).encode())
        if id(shot) not in self._marks:
            inside = [(str(key), self.mark(item, (*at, key))) for key, item in self._stored(shot, at)]
            self._marks[id(shot)] = zlib.crc32(ascii((type(shot.value).__name__, inside)).encode())
        return self._marks[id(shot)]

    def pack(self, value: object, at: Keys) -> Any:
        """The form in which a value at this place is stored."""
        return pack(value, _path(at), self._keeps)

    def _look(self, shot: Any, at: Keys) -> None:
        if not isinstance(shot, Shot) or id(shot) in self._looked:
            return
        self._looked.add(id(shot))
        outer, self._holder = self._holder, _identity(shot.value)
        try:
            if isinstance(shot.inside, dict):
                self._look_at_members(shot.value, shot.inside, at)
            elif isinstance(shot.inside, list):
                self._look_at_items(shot.inside, list(shot.value), at)
            elif shot.inside != shot.value:
                gained, dropped = [*shot.value - shot.inside], [*shot.inside - shot.value]
                self._add(at, {"add": self.pack(gained, at), "discard": self.pack(dropped, at)})
        except Unpackable as error:
            self.lost.append(f"{error}, which cannot be stored")
        self._holder = outer

    def _look_at_members(self, holder: object, before: dict[Any, Any], at: Keys) -> None:
        now = _members(holder) or {}
        for key in before.keys() - now.keys():
            self._has_displaced |= isinstance(before[key], Shot)
            if self._keeps(holder, _path((*at, key)), None):
                self._add((*at, key), {"remove": True})
        for key, value in now.items():
            old = before.get(key, _ABSENT)
            is_kept = _is_itself(old, value)
            if is_kept and not isinstance(old, Shot):
                continue
            place = (*at, key)
            if is_kept and self._hides(holder, _path(place), value) is None:
                self._look(old, place)
                continue
            self._has_displaced |= isinstance(old, Shot) and not is_kept
            if not self._is_equal(old, value) and self._keeps(holder, _path(place), value):
                self._assign(old, value, place)
        if isinstance(holder, dict) and (keys := list(now)) != list(before):
            assigned = iter([key for key in before if key in now] + [key for key in keys if key not in before])
            if moved := list(itertools.dropwhile(lambda key: key in assigned, keys)):
                self._add(at, {"last": pack(moved, _path(at))})

    def _assign(self, old: Any, value: Any, at: Keys) -> None:
        try:
            before: list[Any] = old.inside if isinstance(old, Shot) and type(old.value) is list else []  # pyright: ignore[reportAssignmentType]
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
        if isinstance(old := self._seen.get(id(value)), Shot) and old in self.places:
            yield at, self._origin(old)
        elif id(value) in self._new:
            yield at, [pack(list(self._new[id(value)]), ())]
        elif isinstance(value, list | deque | set) or _members(value) is not None:
            self._new[id(cast(object, value))] = at
            inside = _members(value) or (list(cast(Any, value)) if isinstance(value, list | deque) else [])
            for key, item in self._stored(Shot(value, inside), at):
                yield from self._same((*at, key), item)

    def _origin(self, shot: Shot) -> list[Any]:
        at = self.places[shot]
        return [pack(list(at), _path(at)), self.mark(shot, at)]

    def _stored(self, shot: Shot, at: Keys) -> Iterable[tuple[Any, Any]]:
        if not isinstance(shot.inside, dict):
            return enumerate(shot.inside) if isinstance(shot.inside, list) else ()
        return [
            (key, one) for key, one in shot.inside.items() if self._hides(shot.value, _path((*at, key)), one) is None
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
        if is_secret(value) or (may_hold_text and _is_credential(name)):
            return "may be a credential, which is never stored"
        is_temporary = name.startswith("temp:") and isinstance(holder, Keyed)
        return "is temporary, and so never stored" if is_temporary else None

    def _is_equal(self, old: Any, value: Any) -> bool:
        """Whether a value has the content of a snapshot, and nothing in it that has come from another place."""
        if not isinstance(old, Shot):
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
    held = old.value if isinstance(old, Shot) else old
    return held is value or (type(held) in LEAVES and type(held) is type(value) and held == value)


@functools.lru_cache(maxsize=1024)
def _is_credential(name: str) -> bool:
    return bool(_CREDENTIAL.search(re.sub("[^a-z]", "", name.lower())))

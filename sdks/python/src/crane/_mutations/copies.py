"""Arguments as they were at one moment, for a step that starts after other code has changed them."""

import copy
import zlib
from collections import deque
from collections.abc import Collection, Mapping
from typing import Any, cast

from pydantic import BaseModel

from .._serialization.packing import fields, put
from .._serialization.plain import PlainSnapshot
from .._serialization.values import parts
from .assignments import remove
from .snapshots import LEAVES

_ABSENT: Any = object()


class Held:
    """What each container in some arguments holds now. `originals` is for arguments that are copies themselves."""

    def __init__(
        self, values: Mapping[str, Any], ignored: Collection[str], originals: Mapping[int, Any] | None = None
    ) -> None:
        self.values = values
        self.originals = originals or {}
        self._containers: dict[int, tuple[Any, Any, str]] = {}
        self.given: dict[int, set[str]] = {}
        """By the id of a model, the fields that were set."""
        self._buffers: list[tuple[Any, int, str]] = []
        self._ignored = ignored
        self.snapshot = None if ignored else PlainSnapshot.of(values.values())
        """The snapshot of plain arguments, whose `containers` are listed only once something has changed."""
        if not self.snapshot:
            self._hold_all()

    @property
    def containers(self) -> dict[int, tuple[Any, Any, str]]:
        """By id: the container, its content, and its path."""
        if self.snapshot and not self._containers:
            self._hold_all()
        return self._containers

    def has_changed(self) -> bool:
        """Whether any part is no longer as it was."""
        if self.snapshot and self.snapshot.is_current():
            return False
        held = self.containers.values()
        return any(not _is_same(content, self.content(one, path)) for one, content, path in held) or bool(self.lost())

    def lost(self) -> str | None:
        """The path of a changed part that cannot be restored."""
        return next((path for value, before, path in self._buffers if checksum(value) != before), None)

    def content(self, value: Any, path: str) -> Any:
        """The part of a container's content that is recorded."""
        content = _content(value)
        if isinstance(content, dict) and (self._ignored or not isinstance(value, dict)):
            return {key: one for key, one in list(parts(value)) if f"{path}.{key}" not in self._ignored}
        return cast(Any, content)

    def _hold_all(self) -> None:
        earlier = self.snapshot.contents() if self.snapshot else None
        for name, value in self.values.items():
            self._hold(value, name, earlier)

    def _hold(self, value: Any, path: str, earlier: Mapping[int, Any] | None) -> None:
        if id(value) in self._containers:
            return
        if (content := earlier.get(id(value)) if earlier else self.content(value, path)) is None:
            if is_buffer(value):
                self._buffers.append((value, checksum(value), path))
            return
        self._containers[id(value)] = value, content, path
        if isinstance(value, BaseModel):
            self.given[id(value)] = set(value.model_fields_set)
        is_keyed = type(content) is dict
        for key, one in parts(content):
            if type(one) not in LEAVES:
                self._hold(one, f"{path}.{key}" if is_keyed else path, earlier)


class Copies:
    """Held arguments, built again. Whatever is not a container is shared with the originals."""

    def __init__(self, held: Held) -> None:
        self._held = held
        self._made: dict[int, Any] = {}
        self._before: list[tuple[Any, Any, str]] = []
        self.originals: dict[int, Any] = {}
        """By the id of each copy."""
        self.values = {name: self.of(value) for name, value in held.values.items()}

    def of(self, value: Any) -> Any:
        """The copy of a value, or the value itself if it is not held."""
        if id(value) in self._made or id(value) not in self._held.containers:
            return self._made.get(id(value), value)
        _, content, path = self._held.containers[id(value)]
        made: Any
        if hasattr(content, "keys"):
            made = copy.copy(value)
            if isinstance(value, BaseModel):
                object.__setattr__(made, "__pydantic_private__", value.__pydantic_private__)
            for key in self._held.content(made, path):
                if isinstance(value, dict) or key not in content:
                    remove(made, key)
            for key, one in content.items():
                put(made, key, self.of(one))
            if isinstance(value, BaseModel):
                made.model_fields_set.intersection_update(self._held.given[id(value)])
        elif isinstance(value, tuple):
            made = _like(value, [self.of(one) for one in content])
        else:
            made = copy.copy(value)
            _fill(made, [self.of(one) for one in content])
        self._made[id(cast(object, value))] = made
        self.originals[id(made)] = self._held.originals.get(id(cast(object, value)), value)
        self._before.append((made, _content(made), path))
        return made

    def hand_back(self) -> list[str]:
        """Does to the originals what was done to the copies. Returns the paths at which that replaces other changes."""
        replaced: list[str] = []
        for made, before, path in self._before:
            if _is_same(before, now := _content(made)):
                continue
            original, present = self.originals[id(made)], _content(self.originals[id(made)])
            if isinstance(made, set):
                original -= before - now
                original |= now - before
            elif hasattr(now, "keys"):
                replaced += [f"{path}.{key}" for key in self._hand_back_members(original, before, now, present)]
            elif _is_same(before, now[: len(before)]):
                original.extend(map(self._original, now[len(before) :]))
            else:
                replaced += [] if _is_same([*map(self._original, before)], present) else [path]
                _fill(original, [*map(self._original, now)])
        return replaced

    def _hand_back_members(self, original: Any, before: Any, now: Any, present: Any) -> list[Any]:
        changed = [key for key in before | now if not _is(before.get(key, _ABSENT), now.get(key, _ABSENT))]
        replaced = [k for k in changed if not _is(self._original(before.get(k, _ABSENT)), present.get(k, _ABSENT))]
        for key in changed:
            if key in now:
                put(original, key, self._original(now[key]))
            else:
                remove(original, key)
        return replaced

    def _original(self, value: Any) -> Any:
        """A container that the step has made stays, and gets the originals in place of the copies in it."""
        if id(value) in self.originals or (content := _content(value)) is None:
            return self.originals.get(id(value), value)
        self.originals[id(value)] = value
        pairs = [(key, one, self._original(one)) for key, one in parts(content)]
        if moved := [(key, new) for key, old, new in pairs if new is not old]:
            if isinstance(value, tuple):
                self.originals[id(cast(object, value))] = _like(value, [new for _, _, new in pairs])
            elif not isinstance(value, set):
                for key, new in moved:
                    put(value, key, new)
        return self.originals[id(cast(object, value))]


def is_buffer(value: object) -> bool:
    """Whether it is an array or a buffer that can change."""
    return isinstance(value, bytearray) or (hasattr(value, "tobytes") and hasattr(value, "__setitem__"))


def checksum(buffer: Any) -> int:
    """The CRC-32 of a buffer's content."""
    return zlib.crc32(buffer if isinstance(buffer, bytearray) else buffer.tobytes())


def _content(value: Any) -> Any:
    """A dictionary, a list or a set with what is directly inside. `None` if the value is no container."""
    if isinstance(value, dict):
        return dict(cast(dict[Any, Any], value))
    if isinstance(value, list | tuple | deque):
        return list(cast(Collection[Any], value))
    return set(cast(set[Any], value)) if isinstance(value, set) else fields(value)


def _is_same(before: Any, now: Any) -> bool:
    if type(before) is set:
        return bool(before == now)
    if type(before) is dict:
        return [*before] == [*now] and all(map(_is, cast(Any, before).values(), now.values()))
    return len(before) == len(now) and all(map(_is, before, now))


def _is(one: object, other: object) -> bool:
    return one is other or (type(one) in LEAVES and type(one) is type(other) and one == other)


def _like(value: Any, items: list[Any]) -> Any:
    return getattr(value, "_make", value.__class__)(items)


def _fill(container: Any, items: list[Any]) -> None:
    container.clear()
    (container.extend if hasattr(container, "extend") else container.update)(items)

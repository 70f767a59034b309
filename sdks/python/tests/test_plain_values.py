"""The short ways for plain JSON have the outcome of the general ones, for random values."""

import dataclasses
import enum
import inspect
import random
from collections import OrderedDict, deque
from collections.abc import Callable, Iterator, Mapping
from decimal import Decimal
from typing import Any

import numpy as np
import pytest
from pydantic_core import from_json, to_json

from crane._engine import identity
from crane._engine.recorded_outputs import not_plain
from crane._mutations import snapshots
from crane._mutations.copies import Copies, Held
from crane._serialization import numbers
from crane._serialization.plain import PlainSnapshot, round_trip
from crane._serialization.values import encode, encode_plain

pytestmark = pytest.mark.interpreter


class Text(str):
    pass


class Level(enum.IntEnum):
    LOW = 1


@dataclasses.dataclass
class Point:
    x: float
    y: int = 0


NAMES = ["a", "b", "B", "", "é", "\ue000", "😀", "10", "9", "token"]
SCALARS: list[Any] = [None, True, False, 0, 1, -7, 2**53 + 1, 1.0, -0.0, 0.1, 1 / 700, 1e-7, 1e16, 1e300, 'é"\n', "1"]
ODD_NAMES: list[Any] = [1, 2.5, None, True, "\ud83d", "\ufffd", Text("t"), (1, 2)]
ODD: list[Any] = [2**64, -(2**63) - 1, 2**64 - 1, float("nan"), float("inf"), -float("inf"), "\udc00", "Infinity", b"x"]
ODD += [Text("t"), Level.LOW, Decimal(1), np.float64(2), np.str_("s"), {2, 1}, Point(1.0), bytearray(b"x"), object()]


def drawn(dice: random.Random, odds: float, depth: int = 4) -> Any:
    is_odd, kind = (dice.random() < odds, dice.randrange(3 if depth < 4 else 2) if depth else 2)
    if kind == 2:
        return dice.choice(ODD if is_odd else SCALARS)
    items = [drawn(dice, odds, depth - 1) for _ in range(dice.randrange(4))]
    items += items[: dice.randrange(2)]
    if kind == 1:
        return dice.choice([tuple, deque])(items) if is_odd else items
    members = {dice.choice(ODD_NAMES if dice.random() < odds else NAMES): item for item in items}
    return OrderedDict(members) if is_odd else members


def values() -> Iterator[Any]:
    dice = random.Random(0)
    return (drawn(dice, dice.choice([0, 0.05, 0.3])) for _ in range(3000))


def released_canonical(value: Any, data: Any) -> Any:
    """The form on which the digests of open runs depend."""
    if isinstance(data, float):
        return int(data) if data.is_integer() else data
    if isinstance(data, list):
        forms = [released_canonical(*pair) for pair in zip(identity.sources_of(value, len(data)), data, strict=True)]
        return sorted(forms, key=to_json) if isinstance(value, set | frozenset) else forms
    if not isinstance(data, dict):
        return data
    if isinstance(value, Mapping):
        sources = dict(zip(data, identity.sources_of(list(value.values()), len(data)), strict=True))
    else:
        sources = dict(identity.fields_of(value))
    kept = [name for name in sorted(data) if sources.get(name) is not inspect.Parameter.empty]
    return {name: released_canonical(sources.get(name), data[name]) for name in kept}


def test_arguments_keep_their_input_and_their_digest():
    parameters = identity.Parameters("f", [*inspect.signature(lambda x: x).parameters.values()])
    for value in values():
        try:
            data = from_json(encode(value))
        except ValueError:
            with pytest.raises(TypeError, match="no JSON form"):
                parameters.encode({"x": value}, "")
            continue
        form = released_canonical(value, data)
        assert parameters.encode({"x": value}, "") == (to_json({"x": data}), to_json({"x": form})), value
        assert identity.canonical(value) == to_json(form), value


def test_only_plain_outputs_take_the_short_way():
    taken = 0
    for value in values():
        if both := round_trip(value):
            taken += 1
            assert not not_plain(value, ()) and both[0] == encode_plain(value), value
            assert repr(both[1]) == repr(value) and numbers.as_stored(both[0]) == both[0]
    assert taken > 1000


def test_value_that_contains_itself_is_refused():
    twice: list[Any] = []
    twice += [twice, twice]
    assert round_trip(twice) is None
    with pytest.raises(ValueError):
        identity.canonical(twice)


def disturb(dice: random.Random, containers: list[Any]) -> None:
    one, other = dice.choice(containers), dice.choice([*SCALARS, [], {}])
    keys = [*one] if type(one) is dict else range(len(one))
    key = dice.choice(keys) if keys else None
    changes: list[Callable[[], object]] = [
        lambda: one.__setitem__(key, other),
        lambda: one.__setitem__(key, from_json(to_json(one[key]))),
        lambda: one.pop(key),
        lambda: one.update({key: one.pop(key)}) if type(one) is dict else one.reverse(),
        lambda: one.update(new=one.pop(key)) if type(one) is dict else one.append(other),
    ]
    if key is not None:
        dice.choice(changes)()


def changes_since(snapshot: Any, seen: dict[int, object]) -> Any:
    comparison = snapshots.Comparison({("x",): snapshot}, seen, ())
    comparison.compare()
    return repr((comparison.changes, comparison.lost))


def test_plain_snapshot_shows_the_same_changes_as_full_ones_and_held_arguments():
    dice, changed = random.Random(0), 0
    for _ in range(1000):
        value = drawn(dice, 0)
        before, seen, later = repr(value), {}, {}
        full, snapshot = snapshots.take_snapshot(value, seen), PlainSnapshot.of([value])
        short, long = Held({"x": value}, ()), Held({"x": value}, ["x.ignored"])
        assert snapshot and snapshot.is_current() and snapshot.containers.keys() == seen.keys()
        for _ in range(dice.randrange(3)):
            disturb(dice, [*snapshot.containers.values()])
        changes = changes_since(full, seen)
        assert changes == changes_since(snapshots.take_snapshot(value, later, snapshot.contents()), later)
        assert changes == "([], [])" or not snapshot.is_current()
        assert short.has_changed() == long.has_changed() and repr(Copies(short).values["x"]) == before
        changed += short.has_changed()
    assert changed > 300

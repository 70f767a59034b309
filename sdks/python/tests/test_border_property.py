"""Generated values cross all borders of a real node. Each arrives equal, with its class and its zone, or warns."""

import dataclasses
import datetime as dt
import enum
import math
import uuid
from collections.abc import Iterator
from decimal import Decimal
from typing import Any, cast
from zoneinfo import ZoneInfo

import pytest
from crossings import Borders
from hypothesis import HealthCheck, Phase, example, given, settings
from hypothesis import strategies as st
from pydantic import BaseModel

import crane
from harness import IS_FULL

pytestmark = pytest.mark.filterwarnings("ignore::crane.ReplayWarning")


class Color(str, enum.Enum):
    RED = "red"
    BLUE = "blue"


@dataclasses.dataclass(frozen=True)
class Deposit:
    cents: int


@dataclasses.dataclass(frozen=True)
class Withdrawal:
    cents: int


class Order(BaseModel):
    id: uuid.UUID
    price: Decimal
    due: dt.datetime
    color: Color
    weight: float | None
    sizes: dict[int, tuple[dt.date, frozenset[str]]]


class Gift(Order):
    note: str


BERLIN = ZoneInfo("Europe/Berlin")
ZONES = [None, dt.timezone.utc, dt.timezone(dt.timedelta(hours=-5)), BERLIN, ZoneInfo("America/Sao_Paulo")]
integers = st.integers(-(2**53), 2**53)
words = st.text('aß€😀 "\\\n', max_size=4)
times = st.datetimes(dt.datetime(1990, 1, 1), dt.datetime(2100, 1, 1), timezones=st.sampled_from(ZONES))
decimals = st.decimals(-1000, 1000, places=2)
floats = st.floats(-1e15, 1e15) | st.sampled_from([math.inf, -math.inf, math.nan])
entries = st.builds(Deposit, integers) | st.builds(Withdrawal, integers)
sizes = st.dictionaries(integers, st.tuples(st.dates(), st.frozensets(words, max_size=2)), max_size=2)
FIELDS: Any = {"id": st.uuids(), "price": decimals, "due": times, "weight": st.none() | floats, "sizes": sizes}
scalars = st.one_of(st.none(), st.booleans(), integers, floats, words, times, decimals, st.sampled_from(Color), entries)


def containers(inside: st.SearchStrategy[Any]) -> st.SearchStrategy[Any]:
    mappings = st.dictionaries(words | integers, inside, max_size=2)
    return st.lists(inside, max_size=2) | st.tuples(inside) | mappings | st.sets(integers, max_size=2)


KINDS: dict[str, tuple[Any, st.SearchStrategy[Any]]] = {
    "time": (dt.datetime, times),
    "times": (dict[str, set[dt.datetime]], st.dictionaries(words, st.sets(times, min_size=1, max_size=1), min_size=1)),
    "floats": (list[float | None], st.lists(st.none() | floats, min_size=1, max_size=3)),
    "entries": (list[Deposit | Withdrawal], st.lists(entries, min_size=1, max_size=3)),
    "order": (Order, st.builds(Order, **FIELDS)),
    "pair": (
        tuple[bytes, dt.timedelta],
        st.tuples(words.map(str.encode), st.timedeltas(dt.timedelta(), dt.timedelta(9))),
    ),
    "subclass": (Order, st.builds(Gift, note=words, **FIELDS)),
    "lookalike": (list[Decimal | Color | str], st.lists(decimals | st.sampled_from(Color) | words, min_size=1)),
    "untyped": (Any, st.lists(st.recursive(scalars, containers, max_leaves=4), min_size=1, max_size=2)),
    "wider": (dict[str, list[Any]] | None, st.fixed_dictionaries({"all": st.lists(scalars, min_size=1, max_size=2)})),
}
# Where the sender does not know the receiver's type, these arrive as what that type asks for.
BY_THE_RECEIVER = ("subclass", "lookalike")

worker = crane.Worker()
BORDERS = {name: Borders(worker, name, hint) for name, (hint, _) in KINDS.items()}


@pytest.fixture(scope="module")
def client() -> Iterator[crane.sync.Client]:
    with crane.testing.server(worker), crane.sync.Client() as client:
        yield client


def described(value: Any) -> Any:
    """All that can be told of a value, without the comparison that is under test."""
    name = type(value).__name__
    if isinstance(value, BaseModel) or dataclasses.is_dataclass(value):
        return name, described(vars(value))
    if isinstance(value, dict):
        return name, sorted(repr(described(one)) for one in cast(Any, value).items())
    if isinstance(value, set | frozenset):
        return name, sorted(repr(described(one)) for one in cast(Any, value))
    if isinstance(value, list | tuple):
        return name, [described(one) for one in cast(Any, value)]
    if isinstance(value, dt.datetime):
        # With a zone, the offset shows all that `fold` does. Without one, `fold` decides in whichever zone is meant.
        return name, value.isoformat(), value.fold if value.tzinfo is None else getattr(value.tzinfo, "key", None)
    # JSON has one kind of number.
    return repr(float(value) + 0.0) if type(value) in (int, float) else (name, repr(value))


@pytest.mark.parametrize("path", [*Borders.PATHS, *Borders.RESULTS])
@settings(
    max_examples=60 if IS_FULL else 4,
    derandomize=True,
    database=None,
    deadline=None,
    phases=[Phase.explicit, Phase.generate],
    suppress_health_check=cast(Any, list(HealthCheck)),
)
@given(case=st.one_of([st.tuples(st.just(name), values) for name, (_, values) in KINDS.items()]))
@example(case=("time", dt.datetime(2027, 3, 27, 9, tzinfo=BERLIN)))
@example(case=("floats", [math.inf]))
@example(case=("entries", [Withdrawal(5)]))
@example(case=("time", dt.datetime(2027, 3, 27, 9)))
@example(case=("time", dt.datetime(2027, 10, 31, 2, 30, fold=1)))
@example(case=("untyped", [(1, 2)]))
@example(case=("wider", {"all": [1, Decimal("1.50")]}))
def test_a_value_arrives_as_it_was_or_warns(client: crane.sync.Client, path: str, case: tuple[str, Any]) -> None:
    kind, value = case
    crossing = BORDERS[kind].cross(client, path, value)
    is_same = described(crossing.arrived) == described(value)
    # Only a wait notices that two classes of its union fit.
    is_wait = path in ("signal", "answer")
    is_asked_for = path in Borders.BLIND and (kind in BY_THE_RECEIVER or (kind == "entries" and not is_wait))
    assert is_same or crossing.warnings or is_asked_for, crossing
    assert not (is_same and crossing.warnings) or (is_wait and kind == "entries"), crossing

"""What counts as a change of a value, and what the run is told of it."""

import dataclasses
import datetime as dt
import enum
import math
import threading
import uuid
from collections import OrderedDict, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, Generic, Literal, NamedTuple, TypeVar
from zoneinfo import ZoneInfo

import numpy
import pytest
from crossings import Borders
from pydantic import AfterValidator, BaseModel, Field, PrivateAttr, RootModel, SecretStr, TypeAdapter, field_validator
from typing_extensions import TypedDict

import crane
from crane._engine import borders
from crane._serialization.comparison import difference
from crane._serialization.declared import Declared
from crane._serialization.values import encode

pytestmark = [pytest.mark.interpreter, pytest.mark.filterwarnings("ignore::crane.ReplayWarning")]

T = TypeVar("T")
BERLIN = ZoneInfo("Europe/Berlin")
EVE = dt.datetime(2027, 3, 27, 9, tzinfo=BERLIN)
UTC = EVE.astimezone(dt.timezone.utc)
validated: list[object] = []


class Color(str, enum.Enum):
    RED = "red"


@dataclasses.dataclass(frozen=True)
class Deposit:
    cents: int


@dataclasses.dataclass(frozen=True)
class Withdrawal:
    cents: int


@dataclasses.dataclass
class Fee:
    cents: int
    kind: Literal["fee"] = "fee"


@dataclasses.dataclass
class Refund:
    cents: int
    kind: Literal["refund"] = "refund"


class Visit(BaseModel):
    at: dt.datetime = Field(alias="startsAt")
    more: Any = None


class LongVisit(Visit):
    hours: int


class Page(BaseModel, Generic[T]):
    items: list[T]


class Tree(BaseModel):
    children: "list[Tree]"


class Row(TypedDict):
    ids: list[int]
    at: dt.datetime


class Point(NamedTuple):
    x: float
    at: dt.datetime


class Price(BaseModel):
    cents: int

    @field_validator("cents")
    @classmethod
    def from_euros(cls, euros: int) -> int:
        validated.append(euros)
        return euros * 100


class Login(BaseModel):
    pin: int = Field(0, exclude=True)


class Cart(BaseModel):
    _lock: Any = PrivateAttr(default_factory=threading.Lock)
    _id: uuid.UUID = PrivateAttr(default_factory=uuid.uuid4)
    _client: object = None
    _notes: list[str] = PrivateAttr(default_factory=list[str])

    def used(self, *notes: str) -> "Cart":
        self._client, self._notes = object(), list(notes)
        return self


def in_berlin(time: dt.datetime) -> dt.datetime:
    return time.astimezone(BERLIN)


UNCHANGED: list[tuple[Any, object]] = [
    (Visit, {"startsAt": UTC}),
    (Visit, {"startsAt": "2027-01-01T00:00:00Z", "unknown": (1,)}),
    (Visit, Visit(startsAt=UTC, more=[1.5])),
    (dict[str, Any], Deposit(5)),
    (Deposit, Withdrawal(5)),
    (list[float], (1, 2)),
    (Sequence[int], (1, 2)),
    (set[int], [1, 1]),
    (list[int], {1, 2}),
    (set[uuid.UUID], {str(uuid.uuid4())}),
    (set[str], {uuid.uuid4()}),
    (frozenset[Deposit], {Deposit(5)}),
    (Mapping[str, int], OrderedDict(a=1)),
    (dict[str, int], defaultdict(int, a=1)),
    (dict[int, Color], {1: "red"}),
    (str, Color.RED),
    (str, EVE),
    (str | None, Path("a")),
    (float, Decimal("0.1")),
    (Decimal, 0.1),
    (Decimal | None, Decimal("1.10")),
    (Color | str, "red"),
    (dt.datetime, UTC.astimezone(ZoneInfo("UTC"))),
    (Annotated[dt.datetime, AfterValidator(in_berlin)], EVE),
    (Annotated[Decimal, AfterValidator(lambda amount: round(amount, 1))], Decimal("1.26")),
    (Annotated[str, AfterValidator(str.lower)], "Ä"),
    (Fee | Refund, Refund(5)),
    (Page[int], Page(items=[1])),
    (Page[list[int]], {"items": [(1,)]}),
    (RootModel[list[int]], (1,)),
    (Tree, Tree(children=[Tree(children=[])])),
    (Row, {"ids": (1,), "at": UTC}),
    (Point, (1, UTC)),
    (bytes, "ä".encode()),
    (Cart, Cart().used()),
    (dt.datetime, UTC.replace(fold=1)),
    (borders.UNKNOWN, [Login(pin=0), Cart().used(), Page(items=[1])]),
    (list[float], numpy.array([1.5])),
    (Any, [numpy.float64(1.5), numpy.int64(2), 2.0]),
    (borders.UNKNOWN, {"a": (Deposit(5), Decimal(1), {Color.RED}, UTC, Visit(startsAt=UTC))}),
]
CHANGED: list[tuple[Any, object, str]] = [
    (Visit, {"startsAt": EVE}, "value.startsAt of it loses its time zone"),
    (list[Visit], [Visit(startsAt=EVE)], "value[].at of it loses its time zone"),
    (Row, {"ids": [], "at": EVE}, "value.at of it loses its time zone"),
    (Point, Point(1, EVE), "value[] of it loses its time zone"),
    (dict[dt.datetime, int], {EVE: 1}, "has a key that loses its time zone"),
    (RootModel[set[dt.datetime]], RootModel[set[dt.datetime]]({EVE}), "loses its time zone"),
    (borders.UNKNOWN, Visit(startsAt=EVE), "value.at of it loses its time zone"),
    (borders.UNKNOWN, [math.nan], "is not a finite number"),
    (float | None, math.inf, "is not a finite number"),
    (Deposit | Withdrawal, Withdrawal(5), "is a Withdrawal, but arrives as a Deposit, since both have the same JSON"),
    (set[Deposit | Withdrawal], {Withdrawal(5)}, "is a Withdrawal, but arrives as"),
    (Color | str, Color.RED, "is a Color, but arrives as a str"),
    (Visit, LongVisit(startsAt=UTC, hours=2), "is a LongVisit, but arrives as a Visit; declare its own class"),
    (Visit, Visit(startsAt=UTC, more=Decimal(1)), "value.more of it is a Decimal, but arrives as a str; declare"),
    (dict[str, Any], {"a": [(1, 2)]}, "value.a[] of it is a tuple, but arrives as a list"),
    (list, [{1}], "is a set, but arrives as a list"),
    (Any, Color.RED, "is a Color, but arrives as a str"),
    (Any, {1: 2}, "has a key that is an int, but arrives as a str"),
    (Any, {1: 2, "1": 3}, "has keys with the same JSON"),
    (Any, 2**70, "is an integer above 64 bits"),
    (Any, SecretStr("a"), "is a secret"),
    (str, "\ud800", "has an unpaired surrogate"),
    (Login, Login(pin=5), "value.pin of it arrives with another value"),
    (borders.UNKNOWN, {"a": [Login(pin=5)]}, "value.a[].pin of it arrives with another value"),
    (list[Cart], [Cart().used("gift")], "value[]._notes of it is a private attribute"),
    (borders.UNKNOWN, Cart().used("gift"), "value._notes of it is a private attribute"),
    (dict, defaultdict(int, a=1), "is a defaultdict, but arrives as a dict"),
    (dt.datetime, dt.datetime(2027, 10, 31, 2, 30, fold=1), "loses fold=1"),
    (borders.UNKNOWN, dt.datetime(2027, 10, 31, 2, 30, fold=1), "loses fold=1"),
    (list[float], [math.inf], "value[] of it is not a finite number, and JSON has None for infinity"),
    (Price, Price(cents=5), "is changed again by its validators at input.value.cents"),
]


@pytest.mark.parametrize(("hint", "value"), UNCHANGED)
def test_what_a_type_asks_for_is_no_change(hint: Any, value: object) -> None:
    assert borders.change("it", ("input", "value"), value, hint, must_fit=True) is None
    # `change` would hide an error of the comparison.
    known = Declared() if hint is borders.UNKNOWN else Declared(hint)
    back = TypeAdapter[Any](hint if known.is_known else Any).validate_json(encode(value))
    assert difference(value, back, known) is None


@pytest.mark.parametrize(("hint", "value", "said"), CHANGED)
def test_a_change_is_named_with_its_place(hint: Any, value: object, said: str) -> None:
    assert said in (borders.change("it", ("input", "value"), value, hint) or "")


AT_A_WAIT: list[tuple[Any, object, str | None]] = [
    (Visit, LongVisit(startsAt=UTC, hours=2), "data of it is read as a Visit, but may have been sent as a LongVisit"),
    (dict[str, list[Visit]], {"a": [LongVisit(startsAt=UTC, hours=2)]}, "data.a[] of it is read as a Visit"),
    (set[Deposit | Withdrawal], {Withdrawal(5)}, "may have been sent as a Withdrawal"),
    (str | dt.date, EVE.date(), "is read as a str, but may have been sent as a date"),
    (list[Color | str], [Color.RED], "data[] of it is read as a str, but may have been sent as a Color"),
    (Visit, Visit(startsAt=UTC), None),
    (Visit, {"startsAt": UTC, "unknown": 1}, None),
    (Visit | LongVisit, LongVisit(startsAt=UTC, hours=2), None),
    (str | dt.date, "tomorrow", None),
    (str | dt.date, "0", None),
    (Color | str | None, "green", None),
    (dt.date | Literal["never"], EVE.date(), None),
    (float | Decimal, 1.5, None),
]


@pytest.mark.parametrize(("hint", "value", "said"), AT_A_WAIT)
def test_a_wait_warns_if_another_class_has_the_same_json(hint: Any, value: object, said: str | None) -> None:
    found = borders.ambiguity("it", TypeAdapter[Any](hint).validate_json(data := encode(value)), data, hint)
    assert (said in (found or "") and Declared(hint).may_be_ambiguous) if said else found is None


def test_the_sender_runs_no_validator_for_plain_data() -> None:
    validated.clear()
    assert (borders.change("it", ("input",), [{"cents": 5}], list[Price] | None), validated) == (None, [])


class Declined(Exception):
    def __init__(self) -> None:
        super().__init__("declined")
        self.amount, self.color, self.day, self.code = Decimal("1.50"), Color.RED, EVE.date(), 402


@crane.step(retry={"max_attempts": 1})
def decline() -> None:
    raise Declined


worker = crane.Worker()
OF_BYTES, OF_NONE = Borders(worker, "bytes", bytes), Borders(worker, "none", None)
OF_TAGGED, OF_VISIT = Borders(worker, "tagged", Fee | Refund), Borders(worker, "visit", Visit)
OF_FLOAT = Borders(worker, "float", float)


@worker.workflow
def declined() -> str:
    try:
        decline()
    except Declined as error:
        return repr((error.amount, error.color, error.day, error.code))
    return ""


@worker.workflow(quiet=["changed_value"])
def quiet(at: dt.datetime) -> dt.datetime:
    return EVE


@worker.workflow
def remind(at: dt.datetime) -> None:
    pass


@pytest.fixture(scope="module")
def client() -> Iterator[crane.sync.Client]:
    with crane.testing.server(worker, replay=True), crane.sync.Client() as client:
        yield client


@pytest.mark.parametrize("path", ["start", "inner", "signal", "result", "tool_result"])
def test_binary_bytes_are_refused(client: crane.sync.Client, path: str) -> None:
    with pytest.raises(Exception, match=r"has binary bytes, which JSON cannot hold; use a crane\.File"):
        OF_BYTES.cross(client, path, b"\xff")


def test_signals_of_none_and_of_tagged_classes_arrive(client: crane.sync.Client) -> None:
    for of_type, value in ((OF_NONE, None), (OF_TAGGED, Refund(5))):
        crossing = of_type.cross(client, "signal", value)
        assert (crossing.arrived, crossing.warnings) == (value, [])


@pytest.mark.parametrize("path", ["signal", "answer"])
def test_a_subclass_for_a_wait_warns(client: crane.sync.Client, path: str) -> None:
    (warning,) = OF_VISIT.cross(client, path, LongVisit(startsAt=UTC, hours=2)).warnings
    assert "may have been sent as a LongVisit" in warning


def test_the_refusal_of_a_start_names_infinity(client: crane.sync.Client) -> None:
    with pytest.raises(crane.ApiError, match=r"input\.value .* None for infinity"):
        OF_FLOAT.cross(client, "start", math.inf)


def test_an_error_keeps_attributes_that_need_their_classes(client: crane.sync.Client) -> None:
    assert declined.start().result() == repr((Decimal("1.50"), Color.RED, EVE.date(), 402))


def test_a_zone_is_no_part_of_a_request(client: crane.sync.Client, caplog: pytest.LogCaptureFixture) -> None:
    keyed = remind.options(key=uuid.uuid4().hex)
    runs = [keyed.start(at) for at in (EVE, EVE, dt.datetime.fromisoformat(EVE.isoformat()))]
    run = client.wait(runs[0])
    assert ({one.run_id for one in runs}, run.input) == ({run.run_id}, {"at": "2027-03-27T09:00:00+01:00"})
    (warning,) = run.warnings or []
    assert warning.count == 1 and __file__ in warning.message
    assert caplog.text.count('a request has the warning changed_value: input.at of workflow "remind"') == 1


def test_a_client_warns_without_a_type(client: crane.sync.Client) -> None:
    (warning,) = client.submit(workflow="remind", input={"at": EVE}).warnings or []
    assert warning.message.startswith("input.at of the run loses its time zone")


def test_a_quiet_workflow_is_not_warned(client: crane.sync.Client, caplog: pytest.LogCaptureFixture) -> None:
    assert not client.wait(quiet.start(EVE)).warnings and '"quiet"' not in caplog.text


def test_the_input_of_a_schedule_is_checked_where_it_is_written(caplog: pytest.LogCaptureFixture) -> None:
    crane.Worker().workflow(name="daily", schedule={"every": "1d", "input": {"at": EVE}})(lambda at: None)
    assert 'changed_value: input.at of workflow "daily"' in caplog.text

"""Outputs are written by their declared type, and reach a parameter of that type unchanged."""

import dataclasses
import os
from collections import OrderedDict, defaultdict, deque
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence, ValuesView
from datetime import date
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from typing import Annotated, Any, Generic, Literal, NamedTuple, TypeVar

import numpy
import pytest
from pydantic import (
    AliasChoices,
    AliasPath,
    BaseModel,
    Field,
    PlainSerializer,
    RootModel,
    Secret,
    SecretBytes,
    SecretStr,
    SerializeAsAny,
)
from typing_extensions import TypedDict

import crane

pytestmark = [pytest.mark.interpreter, pytest.mark.filterwarnings("ignore:.*excluded field")]
T = TypeVar("T")


class Public(BaseModel):
    name: str


class Private(Public):
    hash: str = "s3cret"


class Other(BaseModel):
    number: int


class Team(BaseModel):
    lead: Public | Other


class Page(BaseModel, Generic[T]):
    items: list[T]


class Card(TypedDict):
    name: str


class Pair(NamedTuple):
    first: Public


@dataclasses.dataclass
class Point:
    x: int
    y: int = 0


@dataclasses.dataclass
class Marked(Point):
    mark: str = "s3cret"


class Anything(BaseModel):
    value: Any


class User(BaseModel):
    user_id: int = Field(default=0, serialization_alias="userId")


class Strict(BaseModel, extra="forbid"):
    user_id: int = Field(serialization_alias="userId")


class Aliases(BaseModel):
    both: int = Field(default=0, alias="Both")
    read: int = Field(default=0, validation_alias="Read")
    choices: int = Field(default=0, validation_alias=AliasChoices("a", "b"))
    deep: int = Field(default=0, validation_alias=AliasPath("in", 0, "side"))


class Tree(BaseModel):
    node_id: int = Field(default=0, serialization_alias="id")
    children: "list[Tree]" = []


class Cat(BaseModel):
    kind: Literal["cat"]
    lives: int = Field(default=0, serialization_alias="n")


class Dog(BaseModel):
    kind: Literal["dog"]
    tricks: int = Field(default=0, serialization_alias="n")


@dataclasses.dataclass
class Row:
    row_id: Annotated[int, Field(serialization_alias="rowId")] = 0


class Login(BaseModel):
    password: SecretStr


class Session(BaseModel):
    token: str = Field(default="", exclude=True)


class Price(BaseModel):
    amount: Annotated[float, PlainSerializer(lambda amount: round(amount))]


class Score(BaseModel):
    value: float | None


ADA, NAME, HALF = Private(name="ada"), {"name": "ada"}, os.fsdecode(b"caf\xe9")
WRITTEN: list[tuple[Any, object, object]] = [
    (Public, ADA, NAME),
    (Public | None, None, None),
    (Public, NAME | {"hash": "s3cret"}, NAME),
    (Public, SimpleNamespace(name="ada", hash="s3cret"), NAME),
    (Public | Other, {"number": 1, "hash": "s3cret"}, {"number": 1}),
    (Public | Other, Private.model_construct(name=1), {"name": 1}),
    (Public | dict[str, int], {"other": 1}, {"other": 1}),
    (list[Public], (ADA,), [NAME]),
    (Sequence[Public], [ADA], [NAME]),
    (Iterable[Public], [ADA], [NAME]),
    (Collection[Public], [ADA], [NAME]),
    (dict[str, ValuesView[Public] | None], {"a": {1: ADA}.values()}, {"a": [NAME]}),
    (Iterator[Public], iter([ADA]), [NAME]),
    (dict[str, tuple[int, Public]], {"a": [1, ADA]}, {"a": [1, NAME]}),
    (deque[Public], deque([ADA]), [NAME]),
    (OrderedDict[str, Public], OrderedDict(a=ADA), {"a": NAME}),
    (defaultdict[str, list[Public]], {"a": [ADA]}, {"a": [NAME]}),
    (list[BaseModel], [Public(name="ada")], [NAME]),
    (Team, Team(lead=ADA), {"lead": NAME}),
    (Page[Public], Page[Any](items=[ADA]), {"items": [NAME]}),
    (RootModel[list[Public]], [ADA], [NAME]),
    (Pair, Pair(ADA), [NAME]),
    (Card, NAME | {"hash": "s3cret"}, NAME),
    (Card, ADA, NAME),
    (Point, Marked(1), {"x": 1, "y": 0}),
    (Point, {"x": 1, "mark": "s3cret"}, {"x": 1, "y": 0}),
    (tuple[Public, numpy.ndarray[Any, Any]], (ADA, numpy.arange(2)), [NAME, [0, 1]]),
    (SerializeAsAny[Public], ADA, NAME | {"hash": "s3cret"}),
    (Annotated[int, PlainSerializer(hex)], 255, "0xff"),
    (User, User(user_id=7), {"userId": 7}),
    (Login, Login(password=SecretStr("s3cret")), {"password": "**********"}),
    (Login, {"password": "s3cret"}, {"password": "**********"}),
    (Secret[str], "s3cret", "**********"),
    (Any, [SecretStr("s3cret")], ["**********"]),
    (Public, {"error": "not found"}, {"error": "not found"}),
    (list[Public], {"error": "not found"}, {"error": "not found"}),
    (int, "not checked", "not checked"),
    (Any, {"n": numpy.int64(3), "a": numpy.eye(2), "b": numpy.bool_(True)}, {"n": 3, "a": [[1, 0], [0, 1]], "b": True}),
    (Any, {HALF: [HALF, Path(HALF), "\ud83d\ude00"]}, {"caf\ufffd": ["caf\ufffd", "caf\ufffd", "😀"]}),
    (dict[str, int], {HALF: 1}, {"caf\ufffd": 1}),
    (Anything, Anything(value=HALF), {"value": "caf\ufffd"}),
]
UNCHANGED: list[tuple[Any, object]] = [
    (User, User(user_id=7)),
    (Strict, Strict(user_id=7)),
    (dict[str, list[User | None]], {"a": [User(user_id=7), None]}),
    (Aliases, Aliases.model_validate({"Both": 1, "Read": 2, "b": 3, "in": [{"side": 4}]})),
    (Tree, Tree(node_id=1, children=[Tree(node_id=2)])),
    (Annotated[Cat | Dog, Field(discriminator="kind")], Dog(kind="dog", tricks=3)),
    (Row, Row(7)),
    (Session, Session()),
    (Price, Price(amount=2)),
]
CHANGED: list[tuple[Any, object, str]] = [
    (Login, Login(password=SecretStr("s3cret")), "value.password"),
    (list[SecretBytes], [SecretBytes(b"s3cret")], "value[0]"),
    (Secret[str] | None, Secret("s3cret"), "value"),
    (list[Session], [Session(token="s3cret")], "value[0].token"),
    (Price, Price(amount=1.5), "value.amount"),
    (Score, Score(value=float("nan")), "value.value"),
]

worker = crane.Worker()
received: list[object] = []


def producer(name: str, hint: Any, value: object) -> crane.Step:
    def give() -> Any:
        return value

    give.__annotations__["return"] = hint
    return worker.tool(give, name=f"give_{name}").step("a")


def consumer(name: str, hint: Any) -> crane.Step:
    def take(value: Any) -> None:
        received.append(value)

    take.__annotations__["value"] = hint
    return worker.tool(take, name=f"take_{name}").step("b", value="${steps.a.output}")


@cache
def all_plans() -> dict[str, list[Any]]:
    """Defines the tools once, although a process of xdist may come back to this module."""
    plans = {f"written{n}": [producer(f"written{n}", hint, value)] for n, (hint, value, _) in enumerate(WRITTEN)}
    plans["missing"] = [producer("missing", list[Public], [{"error": "not found"}])]
    plans["loose"] = [producer("loose", Anything, Anything(value=date(2030, 1, 2))), consumer("loose", Anything)]
    plans["string"] = [producer("string", SecretStr, SecretStr("s3cret")), consumer("string", str)]
    plans["stars"] = [producer("stars", str, "**********"), consumer("stars", str)]
    for group, cases in (("unchanged", UNCHANGED), ("changed", CHANGED)):
        for n, (hint, value, *_) in enumerate(cases):
            plans[f"{group}{n}"] = [producer(f"{group}{n}", hint, value), consumer(f"{group}{n}", hint)]
    return plans


@pytest.fixture(scope="module")
def run() -> Iterator[Callable[[str], crane.Run]]:
    plans = all_plans()
    with crane.testing.server(worker) as server, server.client() as client:
        yield lambda name: client.wait(client.submit(plans[name], input={"half": HALF}))


@pytest.mark.parametrize("n", range(len(WRITTEN)))
def test_writes_output_by_declared_type(run: Callable[[str], crane.Run], n: int):
    ended = run(f"written{n}")
    assert (ended.error, ended.result) == (None, WRITTEN[n][2])


def test_names_field_when_output_would_be_emptied(run: Callable[[str], crane.Run]):
    assert "output[0].name is missing" in str(run("missing").error)


@pytest.mark.parametrize("n", range(len(UNCHANGED)))
def test_passes_value_unchanged(run: Callable[[str], crane.Run], n: int):
    assert run(f"unchanged{n}").error is None
    assert received[-1] == UNCHANGED[n][1]


def test_passes_json_when_field_has_any_type(run: Callable[[str], crane.Run]):
    assert run("loose").error is None
    assert received[-1] == Anything(value="2030-01-02")


@pytest.mark.parametrize("n", range(len(CHANGED)))
def test_fails_receiving_step_when_value_has_changed(run: Callable[[str], crane.Run], n: int):
    received.clear()
    ended = run(f"changed{n}")
    assert f"b: invalid input: {CHANGED[n][2]}: " in str(ended.error)
    assert not received and not ended.unknown_outcomes
    assert "s3cret" not in ended.model_dump_json()


def test_tells_a_mask_from_other_stars_in_a_string(run: Callable[[str], crane.Run]):
    assert "value: is the mask of a secret" in str(run("string").error)
    assert run("stars").error is None


def test_accepts_input_that_no_tool_has_written():
    def take(user: Strict, login: Login, session: Session) -> object:
        return user.user_id, login.password.get_secret_value(), session.token

    with pytest.warns(UserWarning, match='excluded field "token" of a Session'):
        tool = crane.Worker().tool(take)
    assert crane.testing.call(tool, user={"user_id": 1}, login={"password": "x"}, session={}) == (1, "x", "")
    with pytest.raises(crane.Permanent, match="user_id"):
        crane.testing.call(tool, user={}, login={"password": "x"}, session={})

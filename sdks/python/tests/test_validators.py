"""A validator that has changed a result does not change it again when the result is read."""

import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import date
from typing import Annotated, Any

import pydantic.dataclasses
import pytest
from pydantic import AfterValidator, BaseModel, BeforeValidator, RootModel, WrapValidator, model_validator
from replays import pause

import crane

pytestmark = [
    pytest.mark.interpreter,
    pytest.mark.usefixtures("server"),
    pytest.mark.filterwarnings("ignore::crane.ReplayWarning"),
]
Cents = Annotated[int, AfterValidator(lambda euros: euros * 100)]


class Price(BaseModel):
    amount: Cents


class Bill(BaseModel, frozen=True):
    lines: dict[str, list[Price]]
    tip: Annotated[int, BeforeValidator(lambda euros: euros * 100)]
    fee: Annotated[int, WrapValidator(lambda euros, inner: inner(euros) * 100)]
    day: date = date(2030, 1, 2)
    earlier: "Bill | None" = None


class Basket(BaseModel):
    items: list[str]
    _first: str = ""

    @model_validator(mode="after")
    def add_gift(self):
        self.items.append("gift")
        self._first = self.items[0]
        return self


class Parcel(BaseModel):
    items: list[str]

    def model_post_init(self, _: Any, /) -> None:
        self.items.append("padding")


@dataclass(slots=True)
class Fee:
    amount: int

    def __post_init__(self) -> None:
        self.amount *= 100


@pydantic.dataclasses.dataclass
class Tax:
    amount: Cents


class Total(RootModel[Cents]):
    pass


class Parsed(BaseModel):
    amount: Annotated[int, BeforeValidator(lambda text: int(text.removesuffix(" EUR")))]


VALUES: dict[str, tuple[Any, Callable[[], object]]] = {
    "model": (Price, lambda: Price(amount=5)),
    "nested": (Bill, lambda: Bill(lines={"a": [Price(amount=5)]}, tip=1, fee=2, earlier=Bill(lines={}, tip=1, fee=1))),
    "union": (list[Price | str], lambda: [Price(amount=5), "free"]),
    "private": (Basket, lambda: Basket(items=["tea"])),
    "post_init": (Parcel, lambda: Parcel(items=["tea"])),
    "dataclass": (Fee, lambda: Fee(5)),
    "checked_dataclass": (Tax, lambda: Tax(5)),
    "root": (Total, lambda: Total(5)),
    "parsed": (Parsed, lambda: Parsed.model_validate({"amount": "5 EUR"})),
}
worker = crane.Worker()


@worker.tool
def take_back() -> None:
    pass


def sources(name: str, hint: Any, make: Callable[[], object]) -> list[Any]:
    def source():
        return make()

    source.__annotations__ = {"return": hint}
    steps = [crane.step(source, name="plain"), crane.step(source, name="undone", undo=take_back)]
    return [*steps, worker.tool(source, name=f"tool_{name}"), worker.workflow(source, name=f"flow_{name}")]


SOURCES = {name: sources(name, *both) for name, both in VALUES.items()}
UNVALIDATED = sources("dictionary", Price, lambda: {"amount": 5})


@worker.workflow
def fetch(name: str) -> list[str]:
    return [repr(got) for source in SOURCES[name] if (got := source()) != VALUES[name][1]()]


@worker.workflow
def fetch_dictionary() -> int:
    return UNVALIDATED[0]().amount


@worker.workflow(thread={"key": "${input.name}"})
def keep(ctx: crane.sync.Flow, name: str) -> bool:
    hint, make = VALUES[name]
    ctx.set_state(state := ctx.state(make(), hint))
    pause()
    return state == make()


class Migrated(BaseModel):
    version: int
    amount: int

    @model_validator(mode="after")
    def migrate(self):
        if self.version == 1:
            self.version, self.amount = 2, self.amount * 100
        return self


@worker.workflow(thread={"key": "${input.key}"})
def migrate(ctx: crane.sync.Flow, key: str) -> int:
    return ctx.state(Migrated(version=2, amount=0)).amount


@pytest.fixture(scope="module", params=[False, True], ids=["undisturbed", "replayed"])
def server(request: pytest.FixtureRequest) -> Iterator[None]:
    with crane.testing.server(worker, replay=request.param):
        yield


@pytest.mark.parametrize("name", VALUES)
def test_results_of_steps_tools_workflows_and_runs(name: str):
    assert ((handle := fetch.start(name)).result(), handle.get().warnings or []) == ([], [])
    assert SOURCES[name][-1].run() == VALUES[name][1]()


@pytest.mark.parametrize("name", [name for name in VALUES if name != "parsed"])
def test_state_of_a_thread(name: str):
    for _ in range(2):
        assert ((handle := keep.start(name)).result(), handle.get().warnings or []) == (True, [])


def test_validator_still_brings_an_old_state_up_to_date():
    migrate.thread(key := uuid.uuid4().hex).set_state({"version": 1, "amount": 5})
    assert migrate.run(key) == 500


def test_dictionary_in_place_of_a_model_is_validated_or_warned_of():
    assert fetch_dictionary.run() == 500
    (handle := UNVALIDATED[-1].start()).result()
    assert ["return an instance" in one.message for one in handle.get().warnings] == [True]

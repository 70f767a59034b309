"""Validators are skipped only for an instance that a step has returned. Other writers of one get a warning."""

import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import date
from typing import Annotated, Any
from unittest.mock import Mock

import pydantic.dataclasses
import pytest
from pydantic import AfterValidator, BaseModel, BeforeValidator, RootModel, WrapValidator, model_validator
from replays import pause

import crane
from crane._engine.lenient_outputs import OfStep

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


class Private(Price):
    _note: str = ""


@dataclass
class Unchecked:
    amount: Cents


class AtLeast(BaseModel):
    amount: Annotated[int, AfterValidator(lambda cents: max(cents, 500))]


UNVALIDATED = {
    "dictionary": sources("dictionary", Price, lambda: {"amount": 5}),
    "hidden": sources("hidden", Private, lambda: {"amount": 5}),
    "unchecked": sources("unchecked", Unchecked, lambda: Unchecked(5)),
    "edited": sources("edited", AtLeast, lambda: AtLeast(amount=600).model_copy(update={"amount": 5})),
}


@worker.workflow
def fetch(name: str) -> list[str]:
    return [repr(got) for source in SOURCES[name][:2] if (got := source()) != VALUES[name][1]()]


@worker.workflow
def fetch_unvalidated(name: str) -> list[int]:
    return [source().amount for source in UNVALIDATED[name]]


@worker.tool
def foreign() -> dict[str, int]:
    return {"amount": 5}


@worker.workflow
def fetch_foreign(ctx: crane.sync.Flow) -> list[int]:
    stub = crane.Worker().tool(UNVALIDATED["dictionary"][2].function, name="foreign")
    return [ctx.call("foreign", {}, output=Price).amount, stub().amount]


@crane.step(idempotent=False)
def pay(cents: int) -> int:
    return cents


upgrades: list[Callable[[], None]] = []


@worker.workflow
def buy() -> list[int]:
    paid = [pay(source().amount) for source in (*UNVALIDATED["hidden"], *SOURCES["model"])]
    if upgrades:
        upgrades.pop()()
        raise crane.Transient("replay", retry_after=0.01)
    return paid


@worker.workflow(thread={"key": "${input.key}"})
def keep(ctx: crane.sync.Flow, key: str) -> int:
    ctx.set_state(state := ctx.state(Price(amount=0)))
    pause()
    return state.amount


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
def test_instance_from_a_step_comes_back_as_it_was(name: str):
    assert ((handle := fetch.start(name)).result(), handle.get().warnings or []) == ([], [])


@pytest.mark.parametrize("name", UNVALIDATED)
def test_what_was_not_validated_is_validated(name: str):
    assert (handle := fetch_unvalidated.start(name)).result() == [500] * 4
    assert "output of workflow" not in str(handle.get().warnings)
    assert UNVALIDATED[name][-1].run().amount == 500


def test_output_of_a_foreign_tool_is_validated():
    assert fetch_foreign.run() == [500, 500]


def test_seeded_state_is_validated():
    keep.thread(key := uuid.uuid4().hex).set_state({"amount": 5})
    assert keep.run(key) == 500


def test_record_of_an_earlier_release_is_read_as_it_was(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(OfStep, "_keep_validated", Mock(return_value=None), raising=False)
    upgrades.append(monkeypatch.undo)
    assert buy.run() == [500] * 4 + [50_000] * 4


def test_output_that_has_lost_its_mark_gives_a_warning(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(OfStep, "_keep_validated", Mock(return_value=b'{"amount":500}'))
    upgrades.append(monkeypatch.undo)
    (handle := buy.start()).result()
    assert any(
        "undone" in one.message and "would differ in a fork" in one.message for one in handle.get().warnings or ()
    )


def test_other_writers_of_an_instance_are_warned(caplog: pytest.LogCaptureFixture):
    keep.thread(key := uuid.uuid4().hex).set_state({"amount": 5})
    for handle, what in ((buy.start(), 'workflow "flow_model"'), (keep.start(key), 'thread "keep"')):
        handle.result()
        assert f"{what} is changed again by its validators" in str(handle.get().warnings)
    assert 'changed_value: the output of tool "tool_model" is changed again' in caplog.text
    assert "tool_hidden" not in caplog.text


def test_validator_still_brings_an_old_state_up_to_date():
    migrate.thread(key := uuid.uuid4().hex).set_state({"version": 1, "amount": 5})
    assert migrate.run(key) == 500

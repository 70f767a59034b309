"""Results and errors reach their caller as they would without Crane, or with a warning."""

import functools
import sys
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Any, Literal
from zoneinfo import ZoneInfo

import pytest
from pydantic import BaseModel
from replays import Way, effects, register
from typing_extensions import TypedDict

import crane

pytestmark = pytest.mark.interpreter

if sys.version_info < (3, 11):
    from exceptiongroup import ExceptionGroup


class Part(TypedDict):
    text: str


class System(TypedDict):
    content: str | Iterable[Part]
    role: Literal["system"]


class User(TypedDict):
    content: str | Iterable[Part]
    role: Literal["user"]


class Reply(BaseModel):
    total: int


@dataclass
class Stay:
    day: date


def returning(value: object, hint: object = None, **options: Any) -> Any:
    def make():
        effects.append("made")
        return value

    make.__annotations__ = {} if hint is None else {"return": hint}
    return crane.step(make, idempotent=False, **options)


@pytest.mark.parametrize(
    ("value", "hint"),
    [
        ([{"role": "user", "content": [{"text": "My name is Ada"}]}], list[System | User]),
        ({"paid": Decimal("42.00"), 17: Stay(date(2027, 1, 31)), "big": 2**70}, None),
        ({"$packed": 1}, None),
        (Reply(total=1), Reply | None),
    ],
    ids=["iterable", "untyped", "lookalike", "model"],
)
def test_result_comes_back_equal(way: Way, value: object, hint: object):
    step = returning(value, hint)
    way.check(lambda _: [(got := step()) == value, got == value], [True, True], "made")


@pytest.mark.parametrize(
    ("value", "hint", "form", "said"),
    [
        ({"ok": True}, str, {"ok": True}, "does not fit its declared type"),
        ({"nested": {"a": 1}}, Reply, {"nested": {"a": 1}}, "does not fit its declared type"),
        ({"id": 10**20}, dict, {"id": str(10**20)}, "comes back changed at output.id"),
        (Counter("aa"), dict, {"a": 2}, "comes back changed at output"),
        ({17: "bolt"}, dict, {"17": "bolt"}, "comes back changed at output"),
    ],
)
def test_result_that_does_not_fit_comes_back_as_json(way: Way, value: object, hint: object, form: object, said: str):
    step = returning(value, hint)
    seen = way.check(lambda _: step(), form, "made", warns="changed_value")
    assert said in seen.warnings["changed_value"] and __file__ in seen.warnings["changed_value"]


@pytest.mark.parametrize("hint", [None, list[datetime]])
def test_time_keeps_its_zone(way: Way, hint: object):
    step = returning([datetime(2026, 3, 28, 12, tzinfo=ZoneInfo("Europe/Berlin"))], hint)
    way.check(lambda _: f"{step()[0] + timedelta(2):%z}", "+0200", "made")


@dataclass
class Price:
    net: float
    tax: float


@pytest.mark.parametrize(
    ("value", "hint"),
    [(3, float), (3.0, float), ({"a": (1, 1.0)}, dict[str, tuple[float, ...]]), (Price(3, 1.0), Price)],
)
def test_integer_stays_one_where_a_float_is_declared(way: Way, value: object, hint: object):
    step = returning(value, hint)
    way.check(lambda _: repr(step()), repr(value), "made")


def test_error_keeps_its_arguments_and_its_causes(way: Way):
    @crane.step(retry=1)
    def fail() -> None:
        cause = ValueError("bad")
        cause.__cause__ = OSError(2, "gone")
        raise KeyError((1, 2)) from cause

    def program(_: object):
        with pytest.raises(KeyError) as raised:
            fail()
        error: Any = raised.value
        return repr([error.args, str(error), error.__cause__, error.__cause__.__cause__])

    way.check(program, repr([((1, 2),), "(1, 2)", ValueError("bad"), OSError(2, "gone")]))


def test_long_integer_that_leaves_the_process_gives_a_warning():
    worker, long = crane.Worker(), 2**70 + 1

    @worker.tool
    def take(row: dict[str, Any], number: int = 0) -> None: ...

    @worker.tool
    def make() -> dict[str, Any]:
        return {"id": long}

    @worker.tool
    def declared() -> tuple[int, str]:
        return long, str(long)

    def refused() -> object:
        with pytest.raises(crane.CallFailed, match="input.number .* an integer above 64 bits"):
            take({}, long)

    cases: dict[str, Any] = {
        "input.row of": lambda: take({"id": long}),
        "digits at output.id": make,
        "input.number of": refused,
        "output of workflow": lambda: long,
        "": lambda: declared() == (long, str(long)),
    }

    @worker.workflow
    def flow(case: str) -> Any:
        return cases[case]()

    with crane.testing.server(worker):
        assert flow.run("") is True
        for case in filter(None, cases):
            with pytest.warns(crane.ReplayWarning, match=f"changed_value: .*{case}"):
                flow.run(case)


def test_tuple_and_nan_give_no_warning(way: Way):
    step = returning({"pair": (1, 2), "mean": float("nan")}, dict)
    way.check(lambda _: step()["pair"], [1, 2], "made")


def test_the_kit_raises_each_warning_unless_it_is_quiet(way: Way):
    name = register(lambda _: returning({17: "bolt"}, dict)())
    with pytest.warns(crane.ReplayWarning, match="changed_value: the output of step") as raised:
        way.blocking.run(name)
    # The garbage of earlier tests may be collected meanwhile.
    own = [one.message for one in raised if one.category is not ResourceWarning]
    assert [getattr(one, "step", one) for one in own] == ["blocking.make.1"]
    handle = way.quiet.start(name)
    assert handle.result() == {"17": "bolt"} and not handle.get().warnings
    with pytest.raises(ValueError, match="invalid quiet .* use a list of paid_again"):
        crane.Worker().workflow(quiet=["changed"])(returning)  # pyright: ignore


def test_error_that_cannot_be_built_is_its_nearest_base(way: Way):
    @crane.step(retry=1)
    def parse(text: str) -> int:
        return Reply.model_validate_json(text).total

    def program(_: object):
        try:
            return parse("{}")
        except ValueError as error:
            return isinstance(error, crane.CallFailed)

    assert "ValidationError" in way.check(program, True, warns="changed_value").warnings["changed_value"]


@pytest.mark.parametrize("count", [1, 500])
def test_group_keeps_its_members(way: Way, count: int):
    @crane.step(retry=1)
    def fail() -> None:
        raise ExceptionGroup("all", [*map(KeyError, range(count)), ExceptionGroup("inner", [OSError(2, "gone")])])

    def program(_: object):
        with pytest.raises(ExceptionGroup) as raised:
            fail()
        group: Any = raised.value
        first, inner = group.exceptions[0], group.exceptions[-1]
        return [group.message, isinstance(first, KeyError), isinstance(inner.exceptions[0], FileNotFoundError)]

    way.check(program, ["all", True, True], warns="changed_value" if count > 1 else "")


def supplying(*before: object, **named: object) -> Any:
    def decorate(function: Any) -> Any:
        @functools.wraps(function)
        def wrapper(*args: Any, force: bool = False, **kwargs: Any):
            return function(*before, *args, **named, **kwargs)

        return wrapper

    return decorate


def test_decorators_may_supply_and_take_arguments(way: Way):
    @crane.step(ignore=["session"])
    @supplying(session="db")
    def by_name(number: int, session: str) -> str:
        return f"{session}:{number}"

    @crane.step(ignore=["session"])
    @supplying("db")
    def by_place(session: str, number: int) -> str:
        return f"{session}:{number}"

    @crane.step
    @supplying("db")
    async def later(session: str, number: int) -> str:
        return f"{session}:{number}"

    async def program(_: object):
        return [by_name(1), by_place(2), await later(3, force=True)]

    run = way.check(program, ["db:1", "db:2", "db:3"]).run
    steps = [way.server.client().input(run, f"awaiting.{name}.1") for name in ("by_name", "by_place", "later")]
    assert steps == [{"number": 1}, {"number": 2}, {"arg0": 3, "force": True}]

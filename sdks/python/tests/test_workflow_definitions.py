"""What steps and workflows are without a server: their signatures, their options, and the digests of their calls."""

import asyncio
import dataclasses
import inspect
import itertools
import threading
import traceback
from collections.abc import Callable, Iterator
from datetime import date, timedelta
from typing import Any, Literal

import httpx
import pytest
import requests
from pydantic import BaseModel

import crane
from crane._engine import recorded_errors
from crane._engine.identity import Parameters, digest
from crane._engine.options import Form
from crane._protocol.failures import Failure
from crane._serialization.values import encode

pytestmark = pytest.mark.interpreter


class Cat(BaseModel):
    kind: Literal["cat"] = "cat"
    lives: int = 9
    toys: set[str] = set()


@dataclasses.dataclass
class Box:
    size: float
    tags: list[str] = dataclasses.field(default_factory=list[str])


@dataclasses.dataclass
class ToolContext:
    tool_call_id: str
    client: object


def identity(*args: object, **kwargs: object) -> bytes:
    def target(a: object, b: object = 2, *, connection: object = None) -> None: ...

    listed = list(inspect.signature(target).parameters.values())
    parameters = Parameters('step "target"', listed, ignore=["connection"])
    return parameters.encode(parameters.bind(args, kwargs), "ignore NAME")[1]


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("é", '"é"'),
        (3.0, "3"),
        ({"z": 1, "y": (1, 2.5)}, '{"y":[1,2.5],"z":1}'),
        ({"c", "a", "b"}, '["a","b","c"]'),
        ([{2: frozenset("yx")}], '[{"2":["x","y"]}]'),
        (date(2027, 1, 31), '"2027-01-31"'),
        (Cat(), '{"kind":"cat"}'),
        (Cat(lives=1, toys={"mouse", "ball"}), '{"kind":"cat","lives":1,"toys":["ball","mouse"]}'),
        (Box(1.5), '{"size":1.5}'),
        (ToolContext("call_7", threading.Lock()), '"call_7"'),
    ],
)
def test_arguments_have_a_frozen_canonical_form(value: object, expected: str):
    assert identity(value) == b'{"a":%b}' % expected.encode()


def test_digests_are_frozen():
    form = Form("step", "charge", {"name": "deposit", "timeout": 5})
    assert form.stem == b'["charge","deposit"]'
    assert digest("", form.stem, identity(1, 3)) == "46dd67604885ca6f1ea8c9a7"


def test_scalars_by_position_are_encoded_like_any_arguments():
    def ordered(a: object, b: object) -> None: ...
    def unordered(b: object, a: object) -> None: ...
    def with_default(a: object, b: object = 1) -> None: ...
    def method(self: object, b: object) -> None: ...

    for target in (ordered, unordered, with_default, method):
        parameters = Parameters("a step", list(inspect.signature(target).parameters.values()))
        for args in (("é\ud800", 1), (None, True), (2**70, "")):
            expected = parameters.encode(parameters.bind(args, {}), "") if target in (ordered, unordered) else None
            assert parameters.encode_scalars(args) == expected
        assert parameters.encode_scalars((1, 3.0)) is parameters.encode_scalars((1,)) is None


def test_spelling_of_a_call_does_not_count():
    assert identity(1) == identity(a=1) == identity(1, 2) == identity(1, connection=threading.Lock())
    assert identity(b=3, a=1) == identity(1, 3) != identity(3, 1)
    assert identity(1) != identity(True)


@pytest.mark.parametrize("value", [threading.Lock(), {"deep": [object()]}, itertools.count(), b"\xff"])
def test_names_an_argument_without_json(value: object):
    with pytest.raises(TypeError, match='argument "b" of step "target" is a .* no JSON form.*; ignore b'):
        identity(1, value)


class Shop:
    @crane.step
    async def price(self, item: str, count: int = 1) -> int:
        """Looks a price up."""
        return len(item) * count

    @classmethod
    @crane.step
    def named(cls) -> str:
        return cls.__name__


def test_step_looks_like_its_function():
    async def fetch(url: str, *, tries: int = 3) -> bytes:
        """Fetches a page."""
        return url.encode()

    for step in (crane.step(fetch), crane.step(pure=True)(fetch).options(name="home")):
        assert inspect.isfunction(step) and inspect.iscoroutinefunction(step)
        assert (step.__name__, step.__doc__) == ("fetch", "Fetches a page.")
        assert (inspect.signature(step), step.__annotations__) == (inspect.signature(fetch), fetch.__annotations__)
        assert asyncio.run(step("x")) == b"x"
    assert crane.step(fetch).function is fetch


def test_method_keeps_its_object():
    price = Shop().price
    assert str(inspect.signature(price)) == "(item: str, count: int = 1) -> int"
    assert inspect.iscoroutinefunction(price) and inspect.iscoroutinefunction(vars(Shop)["price"])
    assert asyncio.run(price.options(name="x")("pen", 2)) == asyncio.run(price.function("pen", 2)) == 6
    assert asyncio.run(Shop.price(Shop(), "pen")) == 3
    named: Any = Shop.named
    assert named() == "Shop"


def plain(x: int) -> int:
    return x


def items() -> Iterator[int]:
    yield 1


def with_tool_context(ctx: crane.Context) -> None: ...


step: Any = crane.step
MISTAKES: dict[str, Callable[[Any], object]] = {
    r'use @crane.step\(name="pay"\)': lambda _: step("pay"),
    'unknown option "retries" of @crane.step; use .*retry': lambda _: step(retries=2),
    'cannot ignore "y" of step "plain"; its parameters are x': lambda _: step(plain, ignore=["y"]),
    'invalid undo "plain" of step "plain"; make @crane.step its outermost': lambda _: step(plain, undo=plain),
    "invalid undo 'x' of .*; pass a step or a tool itself": lambda _: step(plain, undo="x"),
    "invalid undo 42 of .*; pass a step or a tool itself": lambda _: step(plain, undo=42),
    'invalid undo workflow "plain" of': lambda _: step(plain, undo=crane.Worker().workflow(plain)),
    'invalid if_changed "skip"': lambda _: step(plain, if_changed="skip"),
    'invalid duration "5 sec"': lambda _: step(plain, timeout="5 sec"),
    'unknown option "attempts" of the retry': lambda _: step(plain, retry={"attempts": 2}),
    "invalid replay 'run' of step": lambda _: step(plain, replay="run"),
    "is pure but not idempotent": lambda _: step(plain, pure=True, idempotent=False),
    "is a generator": lambda _: step(items),
    "put it below that decorator": lambda _: step(staticmethod(plain)),
    'unknown option "retry" of @worker.workflow': lambda worker: worker.workflow(retry=2),
    'invalid duration "15 min"': lambda worker: worker.workflow(plain, outage="15 min"),
    "invalid outage 0 of a workflow; use .* at least 1s": lambda worker: worker.workflow(plain, outage=0),
    "invalid outage True of a workflow": lambda worker: worker.workflow(plain, outage=True),
    "crane.Context, which is for tools; use crane.Flow": lambda worker: worker.workflow(with_tool_context),
    'duplicate tool "plain"': lambda worker: [worker.tool(plain), worker.workflow(plain)],
    'duplicate workflow "plain"': lambda worker: [worker.workflow(plain), worker.tool(plain)],
    r"outside of a workflow; use plain.run\(": lambda worker: worker.workflow(plain)(1),
    "invalid call of workflow \"plain\": missing .*'x'": lambda worker: worker.workflow(plain).run(),
    '"retry" is not an option of a run': lambda worker: worker.workflow(plain).options(retry=2).run(1),
    r"crane.current\(\) is called outside of a workflow": lambda _: crane.current(),
    "invalid workflow_slots 0": lambda _: crane.Worker(workflow_slots=0),
}


@pytest.mark.parametrize("message", MISTAKES)
def test_explains_a_mistake(message: str):
    with pytest.raises((TypeError, ValueError, RuntimeError), match=message):
        MISTAKES[message](crane.Worker())


def test_declares_workflow_without_its_context():
    worker = crane.Worker()

    @worker.workflow(name="nightly", schedule="0 2 * * *", timeout=timedelta(hours=1), budget={"time": 60}, lease=3)
    async def report(ctx: crane.Flow, day: str = "today") -> int:
        """Writes the report."""
        return 1

    declaration = worker.workflows[report.name].declaration
    assert list(declaration["input_schema"]["properties"]) == ["day"]
    assert (declaration["description"], declaration["lease"]) == ("Writes the report.", "3000ms")
    settings = {"schedule": {"cron": "0 2 * * *"}, "timeout": "3600000ms", "budget": {"time": "60000ms"}}
    assert declaration["workflow"] == settings


@pytest.mark.parametrize(("outage", "sent"), [("15m", "15m"), (90, "90000ms"), (timedelta(hours=1), "3600000ms")])
def test_declares_outage_as_a_duration(outage: Any, sent: str):
    worker = crane.Worker()
    worker.workflow(plain, outage=outage)
    assert worker.workflows["plain"].declaration["workflow"] == {"outage": sent}


class Declined(Exception):
    def __init__(self, code: int, *, reason: str) -> None:
        super().__init__(f"{code}: {reason}")
        self.code = code


class Refused(crane.Permanent):
    pass


def carrying(error: Exception) -> Exception:
    vars(error)["response"] = object()
    return error


def round_trip(error: BaseException) -> Exception:
    return recorded_errors.rebuilt(recorded_errors.recorded(error, Failure("permanent", "the message"), False), "pay.1")


@pytest.mark.parametrize(
    "error", [KeyError("k"), Declined(51, reason="no funds"), FileNotFoundError(2, "No such file", "a.txt"), Refused()]
)
def test_exception_comes_back_as_itself(error: Exception):
    again = round_trip(error)
    assert (type(again), str(again), again.args) == (type(error), str(error), error.args)
    assert getattr(again, "code", None) == getattr(error, "code", None)


@pytest.mark.parametrize("error", [carrying(ValueError("x")), ValueError(object()), SystemExit(1)])
def test_other_exception_comes_back_as_call_failed(error: BaseException):
    again = round_trip(error)
    assert isinstance(again, crane.CallFailed)
    assert (str(again), again.type, again.step) == ("the message", f"builtins.{type(error).__name__}", "pay.1")


def test_error_of_a_client_is_caught_by_its_class_and_explains_what_it_lacks():
    request = httpx.Request("GET", "http://shop.test/")
    error = httpx.HTTPStatusError("500", request=request, response=httpx.Response(500))
    vars(error)["status"] = 500
    for again in (round_trip(error), round_trip(round_trip(error))):
        assert isinstance(again, httpx.HTTPStatusError) and isinstance(again, crane.CallFailed)
        assert (again.type, vars(again)["status"]) == ("httpx.HTTPStatusError", 500)
        with pytest.raises(AttributeError, match='has no "response" here.*catch it inside the step'):
            _ = again.response
        assert "the message" in "".join(traceback.format_exception(again))
    assert isinstance(round_trip(requests.HTTPError("500", response=requests.Response())), requests.HTTPError)


def test_permanent_comes_back_without_what_cannot_be_recorded():
    assert repr(round_trip(carrying(Refused("x")))) == "Refused('the message')"
    assert type(recorded_errors.rebuilt({"kind": "permanent", "message": "no", "type": "Refused"}, None)) is Refused


def test_large_exception_fits_the_record():
    recorded = recorded_errors.recorded(ValueError("é" * 100_000), Failure("permanent", "x"), False)
    assert len(encode(recorded["data"])) <= 4096
    assert type(recorded_errors.rebuilt(recorded, None)) is ValueError


def test_record_cannot_name_a_function():
    error = {"kind": "permanent", "message": "x", "type": "builtins.print", "data": {"args": ["hello"]}}
    assert type(recorded_errors.rebuilt(error, None)) is crane.CallFailed


def test_warns_that_budget_of_step_limits_nothing_inside():
    with pytest.warns(UserWarning, match="put the budget on a workflow") as caught:
        step(plain, budget={"usd": 1}).options(name="label")
        step(plain).options(budget={"usd": 1})
    assert [one.filename for one in caught if issubclass(one.category, UserWarning)] == [__file__] * 2


@pytest.mark.parametrize("line", ["thread", "concurrency"])
def test_a_key_that_spells_a_parameter_warns(line: str, caplog: pytest.LogCaptureFixture):
    def chat(user: str) -> None: ...

    slips = ["user", "a/{user}", "input.user", "{usr}", "claim-{usr}"]
    for key in (*slips, "${input.user}", "users", "a/user", "a{}"):
        settings: Any = {line: {"key": key}}
        crane.Worker().workflow(**settings)(chat)
    assert [message.split('"')[3] for message in caplog.messages] == slips
    assert caplog.messages[-1].endswith('"usr" is not a parameter, so write ${input.NAME} with one of them (user)')


@pytest.mark.parametrize(("setting", "more"), [("thread", {}), ("concurrency", {"limit": 1})])
def test_key_may_name_a_parameter(setting: str, more: dict[str, int]):
    def visit(customer: str) -> None:
        pass

    worker: Any = crane.Worker()
    with pytest.raises(TypeError, match=r"one of its parameters \(customer\)"):
        worker.workflow(visit, **{setting: "costumer"})
    worker.workflow(visit, **{setting: "customer"})
    assert worker.workflows["visit"].declaration["workflow"][setting] == {"key": "${input.customer}", **more}

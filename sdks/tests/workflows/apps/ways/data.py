"""Parts about data: what steps change, return and raise, and how they are declared."""

import asyncio
import contextlib
import contextvars
import functools
import json
import subprocess
import sys
import uuid
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Generator, Iterable, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from pathlib import Path
from typing import Any, NamedTuple

from pydantic import BaseModel, SecretStr, ValidationError, field_validator

from . import kit
from .kit import current, gate, got, happen, step
from .parts import Here, Line, Part, State, op, pick, show

if sys.version_info < (3, 11):
    from exceptiongroup import ExceptionGroup

EDITS = [
    compile(code, "<edit>", "exec")
    for code in [
        "s.history.append({'text': word, 'role': 'user'})",
        "s.history = [*s.history, {'text': word}]",
        "s.history.insert(0, {'text': word})",
        "s.history[:] = s.history[-1:]",
        "s.history.sort(key=lambda one: one['text'])",
        "for one in s.history[-1:]: one['text'] += word",
        "for one in s.history: one.setdefault('seen', []).append(word)",
        "s.account = word",
        "s.lines.append(Line(name=word, day=date(2027, 1, 31)))",
        "s.lines = [one for one in s.lines if one.name != 'rum']",
        "s.lines.reverse()",
        "for one in s.lines: one.price *= 2",
        "s.chosen = s.lines[0] if s.lines else None",
        "s.chosen = Line(name=word); s.lines.append(s.chosen)",
        "if s.chosen: s.chosen.count += 1",
        "if s.lines: s.done.append(s.lines.pop(0)); s.done[-1].count += 10",
        "s.tags ^= {'old', word}",
        "s.notes[word] = (1, {2: b'x'})",
        "s.notes.pop('a', None)",
        "s.notes['z'] = s.notes.pop('z')",
        "s.notes = dict(sorted(s.notes.items()))",
        "s.counts.update([17, len(s.lines)])",
    ]
]


def apply(state: State, edits: list[int], word: str) -> None:
    for number in edits:
        exec(EDITS[number % len(EDITS)], {"s": state, "word": word, "Line": Line, "date": date})


class Deps:
    """What a user gives a framework as its context."""

    def __init__(self, state: State) -> None:
        self.state, self.calls, self.token, self.pin, self.client = state, 0, "old", None, object()


@dataclass
class Context:
    """What a framework gives to a tool."""

    tool_call_id: str
    deps: Deps


@step()
async def alter(tag: str, state: State, edits: list[int], fails: bool = False) -> None:
    apply(state, edits, happen(tag).split()[0])
    if fails:
        raise KeyError("after the change")


@step()
def blocking_alter(tag: str, state: State, edits: list[int], fails: bool = False) -> None:
    apply(state, edits, happen(tag).split()[0])
    if fails:
        raise KeyError("after the change")


@step(retry={"max_attempts": 2, "initial": 0.001})
async def alter_again(tag: str, state: State, edits: list[int]) -> None:
    apply(state, edits, happen(tag).split()[0])
    if not gate(tag).is_set():
        gate(tag).set()
        raise ConnectionError("once")


@step()
def alter_context(ctx: Context, tag: str, edits: list[int]) -> None:
    ctx.deps.calls += 1
    apply(ctx.deps.state, edits, happen(tag).split()[0])


@step()
def remember(tag: str, history: list[dict[str, Any]], *, notes: dict[str, Any]) -> int:
    history.append({"text": happen(tag)})
    notes["size"] = len(history)
    return len(history)


@op
async def change(here: Here, part: Part) -> object:
    tag, state, edits = here.tag(part), here.state, part["edits"]
    usual = blocking_alter if here.blocks else alter
    match pick(part, ["usual", "usual", "blocking", "thread", "fails", "again", "context", "pieces"]):
        case "blocking":
            blocking_alter(tag, state, edits)
        case "thread":
            await got(current().call(blocking_alter, tag, state, edits))
        case "fails":
            with contextlib.suppress(KeyError):
                await got(usual(tag, state, edits, True))
        case "again" if not here.blocks:
            await alter_again(tag, state, edits)
        case "context":
            alter_context(Context(part["id"], deps := Deps(state)), tag, edits)
            return deps.calls
        case "pieces":
            return remember(tag, state.history, notes=state.notes)
        case _:
            await got(usual(tag, state, edits))


@op
async def edit(here: Here, part: Part) -> object:
    apply(here.state, part["edits"], part["id"])


@step()
async def alter_between(tag: str, state: State, edits: list[int], after: str) -> None:
    gate(f"{tag} runs").set()
    await gate(after).wait()
    apply(state, edits, happen(tag).split()[0])
    gate(tag).set()


async def side_by_side(here: Here, part: Part, first: list[int], second: list[int], is_late: bool) -> None:
    """Both steps have begun when the first makes its edits. If the second `is_late`, the first has returned by then."""
    a, b = here.tag(part, "a"), here.tag(part, "b")

    async def earlier() -> None:
        await alter_between(a, here.state, first, f"{b} runs")
        gate(f"{a} returned").set()

    calls = [earlier(), alter_between(b, here.state, second, f"{a} returned" if is_late else a)]
    await asyncio.gather(*calls[:: pick(part, [1, -1], 1000)])


@op
async def overlap(here: Here, part: Part) -> object:
    """Steps at the same time, with one state, in which they change different fields."""
    edits = [[0], [2, 5], [4], [3], []], [[7], [8], [10, 12], [15], [16, 17], []]
    await side_by_side(here, part, pick(part, edits[0]), pick(part, edits[1], 10), pick(part, [True, False], 100))


@op
async def clash(here: Here, part: Part) -> object:
    await side_by_side(here, part, [0], [pick(part, [0, 2])], True)


customer = contextvars.ContextVar("customer", default="nobody")


@step()
def log_in(ctx: Context, tag: str, name: str) -> None:
    values = {"token": happen(tag), "pin": SecretStr("1"), "client": sys.stdin}
    customer.set("ada") if name == "customer" else setattr(ctx.deps, name, values[name])


@op
async def secret(here: Here, part: Part) -> object:
    token, deps = customer.set("nobody"), Deps(here.state)
    log_in(Context(part["id"], deps), here.tag(part), pick(part, ["token", "pin", "client", "customer"]))
    seen = [deps.token, deps.pin, deps.client is sys.stdin, customer.get()]
    customer.reset(token)
    return seen


class Color(Enum):
    RED = "red"


class Pair(NamedTuple):
    left: int
    right: str


class Special(Line):
    extra: int = 1


_NONE: Any = ...
_WHEN = datetime(2027, 1, 31, 12, tzinfo=timezone(timedelta(hours=2)))
FITTING: list[tuple[Any, object]] = [
    (_NONE, {"z": [1, 2.0, None], "a": {"y": True, "b": ""}}),
    (_NONE, {17: "bolt", (1, 2): {3}}),
    (_NONE, [Line(name="a"), Color.RED, Pair(1, "b"), b"\xff"]),
    (_NONE, [_WHEN, timedelta(days=1), Decimal("1.10"), uuid.UUID(int=7), Path("a/b")]),
    (_NONE, [10**30, float("inf"), -0.0, 1e22, 0.1 + 0.2]),
    (_NONE, [Counter("aab"), defaultdict(list, z=[1]), deque([1], 3), frozenset("a")]),
    (_NONE, {"$packed": 1}),
    (_NONE, {"$class": "a", "text": "${input.run} \0 \U0001f600"}),
    (Any, State()),
    (dict, {"z": 1, "a": [2]}),
    (dict[str, Any], {"z": {"y": 1.0, "b": None}}),
    (dict[int, str], {17: "bolt"}),
    (list, [1, "a", (2, 3)]),
    (tuple[int, str], (1, "a")),
    (Sequence[int], [1, 2]),
    (Iterable[str], ["a", "b"]),
    (set[str], {"a", "b"}),
    (float, 2.0),
    (int | str, "7"),
    (Line | None, None),
    (list[Line], [Line(name="a", day=date(2027, 1, 31))]),
    (State, State()),
    (Color, Color.RED),
    (datetime, _WHEN),
    (object, "text"),
]
UNFIT: list[tuple[Any, object]] = [
    (dict, {17: "bolt"}),
    (str, {"refunded": 5}),
    (int, "7"),
    (None, "forgot to change the annotation"),
    (list[int], [1, None]),
    (Line, Special(name="a")),
    (dict[str, Any], {"when": _WHEN}),
    (list, [Line(name="a")]),
    (Line, {"name": "a"}),
    (str, Color.RED),
]


def _returning(name: str, hint: Any, value: object) -> Any:
    def produce(tag: str) -> Any:
        happen(tag)
        return value

    produce.__annotations__ = {"tag": str} | ({} if hint is _NONE else {"return": hint})
    return step(name=name, idempotent=False)(produce)


_FITTING = [_returning(f"fitting{number}", *case) for number, case in enumerate(FITTING)]
_UNFIT = [_returning(f"unfit{number}", *case) for number, case in enumerate(UNFIT)]


@op
async def value(here: Here, part: Part) -> object:
    return pick(part, _FITTING)(here.tag(part))


@op
async def unfit(here: Here, part: Part) -> object:
    return pick(part, _UNFIT)(here.tag(part))


class Price(BaseModel):
    amount: int

    @field_validator("amount")
    @classmethod
    def in_cents(cls, euros: int) -> int:
        return euros * 100


_PRICES = [
    (Price, Price(amount=5)),
    (list[Price], [Price(amount=5)]),
    (Price | None, Price(amount=5)),
    (_NONE, Price(amount=5)),
]
_VALIDATED = [_returning(f"validated{number}", *case) for number, case in enumerate(_PRICES)]


@op
async def validated(here: Here, part: Part) -> object:
    return pick(part, _VALIDATED)(here.tag(part))


class Declined(ValueError):
    def __init__(self, cents: int, *, reason: str) -> None:
        super().__init__(f"{cents} cents: {reason}")
        self.cents = cents


class Unreachable(ConnectionError):
    def __init__(self) -> None:
        super().__init__("no route")
        self.cents, self.socket = 0, object()


def _raise(error: Exception) -> None:
    raise error


RAISERS: list[Callable[[], object]] = [
    lambda: dict[str, int]()["missing"],
    lambda: int("x"),
    lambda: open("/nowhere/at/all"),
    lambda: json.loads("{"),
    lambda: _raise(Declined(5, reason="poor")),
    lambda: _raise(Unreachable()),
    lambda: _raise(TimeoutError()),
    lambda: _raise(subprocess.CalledProcessError(2, ["ls"])),
    lambda: _raise(ExceptionGroup("two", [Declined(5, reason="poor"), KeyError("k")])),
    lambda: _raise(ExceptionGroup("deep", [ExceptionGroup("in", [OSError(2, "gone")]), Unreachable()])),
]
_CAUGHT = [
    Declined,
    Unreachable,
    KeyError,
    LookupError,
    FileNotFoundError,
    json.JSONDecodeError,
    ValidationError,
    ValueError,
    TimeoutError,
    OSError,
    subprocess.CalledProcessError,
]


@step()
def fail(tag: str, number: int) -> None:
    happen(tag)
    RAISERS[number]() if number >= 0 else Line.model_validate({})


@step()
async def fail_inside(tag: str, number: int) -> None:
    fail(tag, number)


def _handled(error: Any) -> list[object]:
    """What `except` clauses would tell apart, and the attributes that they usually read."""
    classes = [cls.__name__ for cls in _CAUGHT if isinstance(error, cls)]
    details = [getattr(error, name, None) for name in ("cents", "errno", "returncode")]
    return [classes, details, [_handled(one) for one in getattr(error, "exceptions", ())]]


@op
async def error(here: Here, part: Part) -> object:
    failing = fail if here.blocks else pick(part, [fail, fail_inside], 100)
    try:
        await got(failing(here.tag(part), pick(part, range(len(RAISERS)))))
    except Exception as caught:
        return _handled(caught)


@op
async def lost_class(here: Here, part: Part) -> object:
    try:
        fail(here.tag(part), -1)
    except Exception as caught:
        return _handled(caught)


@op
async def opaque(here: Here, part: Part) -> object:
    """A framework would catch the error, and show it only to its model."""
    try:
        return _take(here.tag(part), object())
    except TypeError:
        return "the tool has failed"


@step()
def _take(tag: str, connection: object) -> str:
    return happen(tag)


def _with_session(function: Any) -> Any:
    @functools.wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        return function(*args, session=object(), **kwargs)

    return wrapper


def _logged(function: Any) -> Any:
    @functools.wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        return function(*args, **kwargs)

    return wrapper


def _bare(function: Any) -> Any:
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        return function(*args, **kwargs)

    return wrapper


@contextlib.contextmanager
def _transaction() -> Generator[None, None, None]:
    yield


def _note(tag: str, log: list[str], session: object = None) -> str:
    log.append(show(session is None))
    return happen(tag)


def _query(tag: str, log: list[str], session: object) -> str:
    return _note(tag, log, session)


async def _note_later(tag: str, log: list[str]) -> str:
    return _note(tag, log)


class _Service:
    @step()
    def method(self, tag: str, log: list[str]) -> str:
        return _note(tag, log)

    @staticmethod
    @step()
    def static(tag: str, log: list[str]) -> str:
        return _note(tag, log)

    def __call__(self, tag: str, log: list[str]) -> str:
        return _note(tag, log)


_DECORATED: list[Any] = [
    step(name="supplied")(_with_session(_query)),
    step(name="below")(_logged(_note)),
    _logged(step(name="above")(_note)),
    step(name="bare")(_bare(_note)),
    step(name="managed")(_transaction()(_note)),
    step(name="partial")(functools.partial(_note, session="s")),
    step(name="callable")(_Service()),
    _Service().method,
    _Service.static,
]
_ASYNC: list[Any] = [step(name="passed_on")(_logged(_note_later)), _logged(step(name="later")(_note_later))]


@op
async def decorated(here: Here, part: Part) -> object:
    log: list[str] = []
    return [await got(pick(part, _DECORATED + ([] if here.blocks else _ASYNC))(here.tag(part), log)), log]


@step()
async def _decline(tag: str) -> bool:
    happen(tag)
    raise Declined(5, reason="poor")


@op
async def forgotten(here: Here, part: Part) -> object:
    match pick(part, ["kept", "statement", "condition"]):
        case "statement":
            _decline(here.tag(part))
        case "condition":
            if _decline(here.tag(part)):
                return await kit.effect(here.tag(part, "shipped"))
        case _:
            calls = [_decline(here.tag(part))]
            calls.clear()

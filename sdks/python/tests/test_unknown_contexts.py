"""The context of a framework that the SDK does not know by name."""

import asyncio
import importlib
from collections.abc import Iterator
from typing import Any

import pytest
from replays import Way, attempts, effects, pause

import crane

FRAMEWORK = """
import asyncio, dataclasses, time, uuid, pydantic

class Store:
    def __init__(self): self._items = {}
    def get(self, key): return self._items.get(key)
    def set(self, key, value): self._items[key] = value

@dataclasses.dataclass
class Metrics:
    last: object = dataclasses.field(default_factory=time.time)

class Message(pydantic.BaseModel):
    id: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)

class Session:
    def __init__(self, deps=None):
        self.id, self.state, self.store, self.metrics, self.deps = uuid.uuid4(), {}, Store(), Metrics(), deps

class Context:
    def __init__(self, session): self.session = session

class View:
    tool_call_id = "a"
    def __init__(self, session): self._inner, self.session = session, None
    state = property(lambda self: self._inner.state)
    deps = property(lambda self: self._inner.deps)

class Unbound:
    def __getattr__(self, name): raise RuntimeError("outside of a request")

async def directly(tool, session): return await tool(Context(session))
async def in_task(tool, session): return await asyncio.gather(tool(Context(session)))
async def in_thread(tool, session): return await asyncio.to_thread(tool, ctx=Context(session))
async def in_thread_of_task(tool, session): return await asyncio.gather(asyncio.to_thread(tool, Context(session)))
async def with_id(tool, session):
    (context := Context(session)).tool_call_id = "a"
    return await tool(context)
"""


@pytest.fixture(scope="module")
def framework(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    (folder := tmp_path_factory.mktemp("installed") / "site-packages").mkdir()
    (folder / "unheard_of.py").write_text(FRAMEWORK)
    crane.instrument()
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)  # pyright: ignore[reportUnknownMemberType]
        yield importlib.import_module("unheard_of")


class Deps:
    cents = 0


def look_up(ctx: Any) -> None:
    effects.append("looked up")
    ctx.session.state["account"], ctx.session.user, ctx.session.deps.cents = "acct-7", "ada", 42
    ctx.session.store.set("seen", True)
    ctx.session.metrics.last = object()


async def look_up_async(ctx: Any) -> None:
    look_up(ctx)


@pytest.mark.parametrize("how", ["directly", "in_task", "in_thread", "in_thread_of_task", "with_id"])
def test_its_data_is_there_in_a_replay(way: Way, framework: Any, how: str):
    tool = crane.step(look_up if "thread" in how else look_up_async)

    async def program(_: object):
        framework.Message()
        await getattr(framework, how)(tool, session := framework.Session(Deps()))
        pause()
        return [session.state, session.user, session.deps.cents, session.store.get("seen")]

    way.check(program, [{"account": "acct-7"}, "ada", 42, True], "looked up")


@pytest.mark.parametrize("has_session", [False, True])
def test_state_behind_properties_is_changed_once(way: Way, framework: Any, has_session: bool):
    @crane.step
    def add(ctx: Any) -> None:
        ctx.state["items"].append("tea")
        ctx.deps.cents += 1

    def program(_: object):
        view = framework.View(session := framework.Session(Deps()))
        view.session, session.state["items"] = session if has_session else None, []
        session.deps.cents = 0
        add(view)
        pause()
        return [session.state, session.deps.cents]

    way.check(program, [{"items": ["tea"]}, 1])


def test_ignored_proxy_may_refuse_every_attribute(way: Way, framework: Any):
    @crane.step(ignore=["request"])
    def greet(request: object) -> str:
        return "hello"

    way.check(lambda _: greet(framework.Unbound()), "hello")


def test_object_that_the_user_passes_is_no_context(way: Way, framework: Any):
    async def program(_: object):
        await asyncio.gather(crane.step(look_up_async)(framework.Context(None)))

    assert "has no JSON form" in way.run(program).warnings["misuse"]


def test_row_that_a_library_of_tables_passes_is_no_context(way: Way):
    numpy = importlib.import_module("numpy")

    @crane.step
    def pay(row: object) -> int:
        return 1

    def program(_: object) -> None:
        numpy.apply_along_axis(pay, 1, [[Deps()]])

    assert "has no JSON form" in way.run(program).warnings["misuse"]


@pytest.mark.parametrize(("path", "warns"), [("ctx", "unrecorded_change"), ("ctx.session", "")])
def test_nothing_ignored_is_stored_and_ignore_can_be_removed(way: Way, framework: Any, path: str, warns: str):
    async def program(_: object):
        tool = crane.step(look_up_async, ignore=[path] if len(attempts) == 1 else [], idempotent=False)
        await framework.directly(tool, session := framework.Session(Deps()))
        return bool(session.state)

    way.check(program, not way.replays, "looked up", warns=warns)


def test_last_change_stays_when_threads_are_replayed_in_another_order(way: Way, framework: Any):
    @crane.step
    def count(ctx: Any) -> None:
        ctx.session.total = ctx.session.state["count"] = ctx.session.state.get("count", 0) + 1
        effects.append("counted")

    async def program(_: object):
        session = framework.Session()
        for name in "ba" if len(effects) == 2 else "ab":
            await framework.in_thread(count.options(name=name), session)
        pause()
        return [session.state, session.total]

    way.check(program, [{"count": 2}, 2], "counted", "counted")

"""Threads in Python: typed states, both kinds of function, handles and scripts. sdks/tests/twins has the rest."""

import asyncio
import json
import os
import signal
import subprocess
import sys
import uuid
import warnings
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest
from kit import eventually
from pydantic import BaseModel, ConfigDict, SecretStr
from scripted_model import Model

import crane
from crane.testing import Server

worker = crane.Worker()
programs: dict[str, Callable[..., Any]] = {}
effects: list[object] = []
THREAD: Any = {"key": "${input.key}", "name": "desk", "keep": timedelta(days=2)}


@worker.workflow(thread=THREAD)
async def awaiting(ctx: crane.Flow, key: str, text: str) -> Any:
    return await programs[key](ctx, text)


@worker.workflow(thread=THREAD)
def blocking(ctx: crane.sync.Flow, key: str, text: str) -> Any:
    return programs[key](ctx, text)


@worker.workflow
async def outsider(ctx: crane.Flow, key: str) -> Any:
    return await programs[key](ctx, "")


@crane.step
async def pause() -> None:
    """A call after which a replay begins."""


@crane.step(idempotent=False)
def pay(cents: int) -> str:
    effects.append(cents)
    return f"paid {cents}"


@dataclass
class Cart:
    items: list[str] = field(default_factory=list[str])
    due: date | None = None


@dataclass
class GiftCart(Cart):
    greeting: str = "lost"


class Login(BaseModel):
    password: SecretStr


@pytest.fixture(scope="module", params=["undisturbed", "replayed"])
def server(request: pytest.FixtureRequest, model: Model) -> Iterator[Server]:
    config = f'{model.config()}[tenants]\nlabel = "customer"\n'
    with crane.testing.server(worker, config=config, replay=request.param == "replayed") as server:
        yield server
        # Each test has read the warnings of its runs.
        warnings.simplefilter("ignore", crane.ReplayWarning)


pytestmark = [pytest.mark.usefixtures("server"), pytest.mark.filterwarnings("ignore::crane.ReplayWarning")]
once = pytest.mark.parametrize("server", ["undisturbed"], indirect=True)


def new(program: Callable[..., Any]) -> str:
    """Returns the key of a new thread whose turns run a program."""
    effects.clear()
    programs[key := f"a/{uuid.uuid4().hex} &ü"] = program
    return key


def warned(handle: crane.sync.RunHandle[Any]) -> dict[str, str]:
    with suppress(Exception):
        handle.result()
    return {one["kind"]: one["message"] for one in handle.get().model_dump().get("warnings") or ()}


def texts(messages: list[dict[str, Any]]) -> list[str]:
    return [message["text"] for message in messages]


async def append(ctx: crane.Flow, text: str) -> list[str]:
    seen = [*ctx.state([]), *(one.input["text"] for one in ctx.interrupted), text]
    await pause()
    ctx.set_state(seen)
    return seen


def test_hands_state_on_between_workflows_with_and_without_async():
    def add(ctx: crane.sync.Flow, text: str) -> list[object]:
        cart = ctx.state(Cart())
        cart.items.append(text)
        cart.due = date(2030, 1, 2)
        ctx.set_state(cart)
        pay(1)
        return [ctx.thread.name, ctx.thread.key, ctx.state(Cart()) == cart]

    async def read(ctx: crane.Flow, _: str) -> bool:
        return ctx.state(None, Cart) == Cart(["tea", "cup"], date(2030, 1, 2))

    thread = blocking.thread(key := new(add))
    assert (thread.get().state, thread.turns()) == (None, [])
    assert blocking.run(key, "tea") == ["desk", key, True]
    assert not warned(blocking.start(key, "cup"))
    programs[key] = read
    assert awaiting.run(key, "") is True
    assert thread.get().state == {"items": ["tea", "cup"], "due": "2030-01-02"}
    turns = thread.turns()
    assert [turn.workflow for turn in turns] == ["blocking", "blocking", "awaiting"]
    assert thread.turns(before=turns[-1].number, limit=1) == turns[1:2]


def test_next_turn_learns_what_a_failed_one_has_done(server: Server):
    def program(ctx: crane.sync.Flow, text: str) -> list[object]:
        if text == "fail":
            ctx.set_state("lost")
            ctx.inbox()
            pay(5)
            raise LookupError("a bug")
        first, second = ctx.interrupted
        assert first.created_at <= second.created_at and second.joined == first.run_id
        (paid,) = first.steps
        assert (paid.name, paid.step, first.unknown) == ("pay", "blocking.pay.1", [])
        return [ctx.state(), first.status, "a bug" in str(first.error), paid.input, paid.output, second.input["text"]]

    with server.burst():
        _, joined = blocking.start(key := new(program), "fail"), blocking.start(key, "more")
    with pytest.raises(Exception, match="a bug"):
        joined.result()
    assert blocking.run(key, "next") == [None, "failed", True, {"cents": 5}, "paid 5", "more"]
    assert effects == [5]


@pytest.mark.parametrize("way", ["awaiting", "blocking", "step", "own loop"])
def test_inbox_gives_each_message_once(server: Server, way: str):
    async def take(ctx: crane.Flow, text: str) -> list[object]:
        first = await ctx.inbox(limit=1)
        await pause()
        return [text, texts(first), texts(await ctx.inbox(quiet=0.01, within="1m")), await ctx.inbox()]

    def take_blocking(ctx: crane.sync.Flow, text: str) -> list[object]:
        return [
            text,
            texts(ctx.start(ctx.inbox, limit=1).result()),
            texts(ctx.inbox(within="1h", limit=2)),
            ctx.inbox(),
        ]

    def take_in_own_loop(_: crane.sync.Flow, text: str) -> list[object]:
        """As the hook of a framework's `run_sync` does."""
        return asyncio.run(take(crane.current(), text))

    flow: Any = awaiting if way in ("awaiting", "step") else blocking
    key = new({"awaiting": take, "blocking": take_blocking, "step": crane.step(take)}.get(way, take_in_own_loop))
    with server.burst():
        turn, *others = [flow.start(key, text) for text in "abcd"]
    assert [one.result() for one in (turn, *others)] == [["a", ["b"], ["c", "d"], []]] * 4
    assert {one.get().joined for one in others} == {turn.run_id}


@pytest.mark.parametrize("cancels", [True, False])
def test_messages_that_the_function_never_got_are_not_lost(server: Server, cancels: bool):
    def program(ctx: crane.sync.Flow, text: str) -> list[str]:
        if text == "a":
            unread = ctx.first([ctx.start(ctx.inbox)])
            if cancels:
                unread.cancel()
        ctx.set_state(seen := [*ctx.state([]), *(one.input["text"] for one in ctx.interrupted), text])
        return seen

    with server.burst():
        handles = [blocking.start(key := new(program), "a"), blocking.start(key, "b")]
    assert [handle.result() for handle in handles] == [["a"], ["a", "b"]]
    assert blocking.run(key, "c") == ["a", "b", "c"]


def test_cancelling_an_inbox_that_was_read_changes_nothing(server: Server):
    def program(ctx: crane.sync.Flow, text: str) -> list[str]:
        taken = (handle := ctx.start(ctx.inbox)).result()
        handle.cancel()
        return [*(one.input["text"] for one in ctx.interrupted), text, *texts(taken)]

    with server.burst():
        turn, _ = blocking.start(key := new(program), "a"), blocking.start(key, "b")
    assert (turn.result(), blocking.run(key, "c")) == (["a", "b"], ["c"])


async def set_unfit(ctx: crane.Flow, _: str) -> None:
    ctx.state(0, int)
    ctx.set_state("many")


async def set_secret(ctx: crane.Flow, _: str) -> None:
    ctx.set_state(Login(password=SecretStr("s3cret")))


MISTAKES: dict[str, tuple[Callable[..., Any], str]] = {
    "unfit": (set_unfit, "does not fit its declared type"),
    "secret": (set_secret, "cannot be kept"),
    "unfit for reading": (lambda *_: crane.current().state(Cart()), "does not fit its declared type: state"),
}


@once
@pytest.mark.parametrize("mistake", MISTAKES)
def test_mistake_fails_the_turn_and_leaves_the_state(mistake: str):
    program, message = MISTAKES[mistake]
    thread = awaiting.thread(key := new(program))
    thread.set_state(state := 7 if "unfit" in mistake else [])
    with pytest.raises(Exception, match=message):
        awaiting.run(key, "hello")
    assert thread.get().state == state


@once
@pytest.mark.parametrize(
    ("way", "kind"),
    [
        ("never set", "unrecorded_change"),
        ("set before", "unrecorded_change"),
        ("untyped", "changed_value"),
        ("subclass", "changed_value"),
        ("", ""),
    ],
)
def test_warns_of_a_state_that_the_next_turn_will_not_get(way: str, kind: str):
    def program(ctx: crane.sync.Flow, _: str) -> None:
        if way == "subclass":
            return ctx.set_state(GiftCart(), Cart)
        state = ctx.state([])
        if way == "set before":
            ctx.set_state(state)
        state.append(Cart() if way == "untyped" else 1)
        if way in ("untyped", ""):
            ctx.set_state(state)

    assert list(warned(blocking.start(new(program), ""))) == kind.split()


@once
@pytest.mark.parametrize(
    ("value", "hint", "changes"),
    [
        *((value, None, True) for value in ({1: 2}, 2**70, [float("nan")], {1}, (1,), date(2030, 1, 2), [Cart()])),
        *(({"a": value}, dict[str, Any], True) for value in (2**70, float("nan"), {1})),
        ({1: (2**70, date(2030, 1, 2))}, dict[int, tuple[int, date]], False),
        (Cart(due=date(2030, 1, 2)), None, False),
        ([{"a": None, "b": 1.5, "c": "1" * 30}], None, False),
    ],
)
def test_warns_of_a_changed_state_that_the_turn_has_not_read(value: object, hint: Any, changes: bool):
    def program(ctx: crane.sync.Flow, _: str) -> None:
        ctx.set_state(value, hint)

    assert list(warned(turn := blocking.start(new(program), ""))) == ["changed_value"] * changes
    assert turn.get().status == "completed"


@once
def test_keeps_a_state_above_the_size_of_a_request():
    def program(ctx: crane.sync.Flow, text: str) -> int:
        ctx.set_state(ctx.state("") + text * 1_500_000)
        return len(ctx.state(""))

    assert [blocking.run(key, "x") for key in [new(program)] * 2] == [1_500_000, 3_000_000]


@crane.step
async def run_in_step(key: str) -> None:
    effects.append("step")
    await awaiting.run_async(key, "")


async def await_result(key: str) -> None:
    await (await awaiting.start_async(key, "")).result()


WAITS: dict[str, Callable[[str], Any]] = {
    "call": lambda key: awaiting(key, ""),
    "ctx.call": lambda key: crane.current().call(blocking, key, ""),
    "child": lambda key: awaiting.options(child=True)(key, ""),
    "by name": lambda key: crane.current().workflow("awaiting", {"key": key, "text": ""}),
    "tool": lambda _: crane.current().agent("a", prompt="x", tools=[awaiting]),  # pyright: ignore[reportArgumentType]
    "run": lambda key: awaiting.run_async(key, ""),
    "run in a step": run_in_step,
    "result": await_result,
}


@once
@pytest.mark.parametrize("way", WAITS)
def test_workflow_cannot_wait_for_a_turn(way: str):
    key = new(append)
    with pytest.raises(Exception, match="start"):
        outsider.run(new(lambda *_: WAITS[way](key)))
    assert len(awaiting.thread(key).turns()) == (way == "result") and len(effects) <= 1


@pytest.mark.parametrize("blocks", [False, True])
def test_requests_of_a_workflow_happen_once_and_within_its_tenant(server: Server, blocks: bool):
    async def wait(ctx: crane.Flow, _: str) -> None:
        await ctx.signal("never")

    async def call(method: str, *args: object) -> Any:
        if blocks:
            return await asyncio.to_thread(getattr(awaiting.thread(key), method), *args)
        return await getattr(awaiting.thread_async(key), method)(*args)

    async def program(ctx: crane.Flow, _: str) -> list[object]:
        await call("set_state", "seed")
        first, _second = await awaiting.start_async(key, "a"), await awaiting.start_async(key, "a")
        await ctx.signal("go")
        thread, turns, stopped = await call("get"), await call("turns"), await call("stop")
        await pause()
        return [thread.state, len(thread.waiting), len(turns), stopped == [first.run_id]]

    thread = awaiting.thread(key := new(wait), tenant="acme")
    run = outsider.options(labels={"customer": "acme"}).start(new(program))
    eventually(thread.get, run.get, holds=lambda view: view.waiting and view.running and view.running.workflow)
    run.signal("go")
    assert (run.result(), warned(run)) == (["seed", 1, 3, True], {})
    assert [turn.status == "cancelled" for turn in thread.turns()] == [False, True, False]
    assert awaiting.thread(key).turns() == []
    thread.stop(all=True)


@once
def test_delays_a_run_until_it_is_skipped_or_stopped(server: Server):
    thread = awaiting.thread(key := new(append))
    at = datetime.now(timezone.utc).replace(microsecond=0) + timedelta(days=9)
    soon, late = awaiting.options(delay="3d").start(key, "soon"), awaiting.options(at=at).start(key, "late")
    assert awaiting.options(delay=0).run(key, "now") == ["now"]
    assert (late.get().delayed_until, len(thread.get().delayed)) == (at, 2)
    server.skip(soon)
    assert soon.result() == ["now", "soon"]
    assert thread.stop(all=True) == [late.run_id]


@once
def test_clients_reach_threads(server: Server):
    key, labels = new(append), {"customer": "globex"}

    async def erase() -> None:
        async with crane.Client() as client:
            assert (await client.thread("desk", key, tenant="globex").get()).state == ["a"]
            await client.wait(await client.thread("desk", key, tenant="globex").erase())
            assert await client.threads(tenant="globex") == []

    with server.client() as client:
        server.skip(run := client.submit(workflow="awaiting", input={"key": key, "text": "a"}, labels=labels, delay=99))
        assert client.wait(run).result == ["a"]
        assert [(one.key, one.turns) for one in client.threads("desk", tenant="globex")] == [(key, 1)]
        asyncio.run(erase())
        assert client.thread("desk", key, tenant="globex").get().state is None


@once
def test_refuses_invalid_settings():
    def plain() -> None: ...

    for settings, message in (("${input.a}", "invalid thread"), ({"key": "a", "limit": 2}, 'unknown option "limit"')):
        with pytest.raises(TypeError, match=message):
            crane.Worker().workflow(plain, thread=settings)  # pyright: ignore[reportCallIssue, reportArgumentType]
    with pytest.raises(ValueError, match="invalid overflow 'cancelRunning'"):
        crane.Worker().workflow(plain, thread=THREAD | {"overflow": "cancelRunning"})
    with pytest.raises(ValueError, match="with a time zone"):
        awaiting.options(at=datetime(2030, 1, 2))
    with pytest.raises(ValueError, match="both delay and at"):
        awaiting.options(delay=1).options(at=datetime.now(timezone.utc)).start("a", "")
    with pytest.raises(TypeError, match='workflow "outsider" has no threads'):
        outsider.thread("a")
    with pytest.raises(TypeError, match='"delay" is an option of a run'):
        outsider.run(new(lambda *_: outsider.options(delay=1)("a")))


DYING = """
import asyncio, json, os, sys
import crane

send, sent = crane.ThreadHandle._send, []

async def send_and_die(*args, **kwargs):
    sent.append(answer := await send(*args, **kwargs))
    if sys.argv[1:]:
        await asyncio.Event().wait() if len(sent) < 5 else os._exit(9)
    return answer

crane.ThreadHandle._send = send_and_die

@crane.workflow(lease="3s")
async def dying() -> list[str]:
    a, b, c = map(crane.Client().thread, ["dying"] * 3, "abc")
    turn = crane.current().run_id
    calls = a.stop(), a.stop(turn=turn, all=True), b.erase(), a.stop(turn=turn), c.set_state(1)
    return [type(one).__name__ for one in await asyncio.gather(*calls, return_exceptions=True)]

print(json.dumps([*dying.options(key="dying").run(), len(sent)]))
"""


@once
@pytest.mark.long
def test_crash_repeats_no_request_that_could_meet_a_later_turn(server: Server, tmp_path: Path):
    (script := tmp_path / "dying.py").write_text(DYING)
    assert subprocess.run([sys.executable, script, "die"], check=False, timeout=60).returncode == 9
    seen = json.loads(subprocess.check_output([sys.executable, script], timeout=60))
    assert seen == [*["OutcomeUnknown"] * 3, "list", "Run", 2]
    with server.client() as client:
        assert len(client.thread("dying", "c").turns()) == 1


SCRIPT = """
import json, os
import crane

@crane.workflow(thread={"key": "chat"})
def chat(ctx: crane.sync.Flow, text: str) -> list[str]:
    if text == "wait":
        ctx.approve("Go on?")
    ctx.set_state(ctx.state([]) + [text])
    return ctx.state([])

for text in os.environ["TEXTS"].split():
    said = chat.run(text)
print(json.dumps(said))
"""


@once
@pytest.mark.parametrize(
    ("script", "again", "said"),
    [("a.py", "wait yes", "yes wait yes"), ("a.py", "yes", "yes wait yes"), ("b.py", "no", "yes wait no")],
)
def test_script_joins_only_an_open_turn_and_serves_those_of_others(tmp_path: Path, script: str, again: str, said: str):
    variables = {name: value for name, value in os.environ.items() if name != "CRANE_SERVER"}

    def run(*words: str, interrupts: bool) -> str:
        (tmp_path / words[0]).write_text(SCRIPT)
        process = subprocess.Popen(
            [sys.executable, words[0]],
            cwd=tmp_path,
            env=variables | {"TEXTS": " ".join(words[1:])},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            # A shell starts its background jobs with Ctrl-C ignored.
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        )
        with process, ExitStack() as stack:
            stack.callback(process.kill)
            assert process.stderr
            command = next(line for line in process.stderr if "to answer:" in line).partition("#")[0].split()[3:]
            if interrupts:
                process.send_signal(signal.SIGINT)
            else:
                subprocess.run([crane.testing.binary(), *command], cwd=tmp_path, env=variables, check=True)
            return process.communicate()[0]

    run("a.py", "yes", "wait", interrupts=True)
    assert json.loads(run(script, *again.split(), interrupts=False)) == said.split()


@pytest.mark.parametrize(
    ("extra", "action", "warns"),
    [("ignore", "set", True), ("ignore", "read", False), ("ignore", "merge", False), ("allow", "set", False)],
)
def test_warns_of_fields_that_a_turn_erases(extra: Any, action: str, warns: bool):
    class Order(BaseModel):
        model_config = ConfigDict(extra=extra)
        id: int

    class Account(BaseModel):
        model_config = ConfigDict(extra=extra)
        orders: list[Order] = []

    async def older(ctx: crane.Flow, _: str) -> None:
        account = ctx.state(Account())
        await pause()
        if action == "set":
            del account.orders[0]
            ctx.set_state(account)
        elif action == "merge":
            ctx.set_state(ctx.state())

    thread = awaiting.thread(key := new(older))
    thread.set_state({"has_bonus": True, "orders": [{"id": 1, "refunded": True}, {"id": 2}]})
    told = warned(awaiting.start(key, ""))
    assert list(told) == ["dropped_fields"] * warns
    if warns:
        assert all(part in told["dropped_fields"] for part in ("state.has_bonus, state.orders[].refunded", '"allow"'))
    if action == "set":
        assert thread.get().state == {"orders": [{"id": 2}]} | ({} if warns else {"has_bonus": True})

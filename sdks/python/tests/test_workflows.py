"""Workflows against a real server: results, errors and advice. sdks/tests has the cases with crashes."""

import asyncio
import contextvars
import copy
import functools
import gc
import inspect
import threading
import time
import traceback
import uuid
import weakref
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import date
from typing import Any

import pytest

import crane

pytestmark = pytest.mark.interpreter

worker = crane.Worker()
programs: dict[str, Callable[..., Any]] = {}
ran = Counter[str]()


@worker.workflow
async def awaiting(ctx: crane.Flow, program: str) -> Any:
    return await programs[program](ctx)


@worker.workflow
def blocking(ctx: crane.sync.Flow, program: str) -> Any:
    return programs[program](ctx)


def register(program: Callable[[Any], object]) -> str:
    programs[name := uuid.uuid4().hex] = program
    return name


def start(program: Callable[[crane.Flow], Awaitable[object]]) -> crane.sync.RunHandle[Any]:
    return awaiting.start(register(program))


def run(program: Callable[[crane.Flow], Awaitable[object]]) -> Any:
    return start(program).result()


def run_blocking(program: Callable[[crane.sync.Flow], object]) -> Any:
    return blocking.run(register(program))


@pytest.fixture(scope="module")
def server() -> Iterator[crane.testing.Server]:
    with crane.testing.server(worker, config='[limits]\npayload_bytes = "2MiB"') as server:
        yield server


@pytest.fixture(autouse=True)
def client(server: crane.testing.Server) -> Iterator[crane.sync.Client]:
    ran.clear()
    with server.client() as client:
        yield client


@dataclass
class Stay:
    day: date
    rooms: set[int]


@crane.step
async def double(n: int) -> int:
    return 2 * n


@crane.step
def thread_name() -> str:
    return threading.current_thread().name


@worker.tool
def shout(text: str, ctx: crane.Context | None = None) -> str:
    if not text:
        raise KeyError("empty")
    return text.upper()


@crane.step
def huge() -> int:
    return 2**70


def test_result_is_rebuilt_in_the_first_attempt():
    original = Stay(date(2027, 1, 31), {1, 2})

    @crane.step
    def stay() -> Stay:
        return original

    async def program(_: crane.Flow) -> object:
        return [(got := stay()) == original, got is original]

    assert run(program) == [True, False]
    assert run_blocking(lambda _: huge() % 10) == 4


def test_explains_a_result_that_does_not_come_back():
    def untyped():
        return {"locks": [threading.Lock()]}

    with pytest.raises(TypeError, match=r'step "untyped": output.locks\[0\] is a lock.*declare a return type'):
        run_blocking(lambda _: crane.step(untyped)())
    with pytest.raises(crane.OutcomeUnknown, match='step "untyped" ran.*is a lock'):
        run_blocking(lambda _: crane.step(untyped, idempotent=False)())


def nested(depth: int) -> object:
    return [nested(depth - 1)] if depth else 1


@pytest.mark.parametrize("make", [lambda: "x" * 5_000_000, lambda: nested(190)], ids=["large", "deep"])
def test_value_that_the_node_refuses_fails_only_its_call(make: Callable[[], object]):
    @crane.step
    async def produce() -> object:
        return make()

    @crane.step
    async def consume(value: object) -> None: ...

    async def program(_: crane.Flow) -> object:
        outcomes: list[object] = []
        for call in (produce, lambda: consume(make())):
            try:
                await call()
            except crane.CallFailed:
                outcomes.append(await double(len(outcomes) + 1))
        return outcomes

    assert run(program) == [2, 4]


def test_large_values_pass():
    @crane.step
    async def echo(text: str) -> str:
        return text

    async def program(_: crane.Flow) -> object:
        return [len(text) for text in await asyncio.gather(*(echo(letter * 700_000) for letter in "abc"))]

    assert run(program) == [700_000] * 3


def test_failed_run_raises_with_the_traceback_of_the_step():
    @crane.step(retry={"max_attempts": 2, "initial": 0.01})
    def divide(by: int) -> float:
        ran[crane.current().key] += 1
        return 1 / by

    handles: list[str] = []
    with pytest.raises(ZeroDivisionError) as raised:
        run_blocking(lambda ctx: [handles.append(ctx.run_id), divide(0)])
    assert list(ran.values()) == [2]
    frames = traceback.extract_tb(raised.tb)
    assert [frame.name for frame in frames[-3:]] == ["blocking", "<lambda>", "divide"]

    with pytest.raises(ZeroDivisionError) as raised:
        blocking.handle(handles[0]).result()
    assert "return 1 / by" in str(raised.value.__cause__)


def test_tool_is_called_with_its_own_exceptions():
    async def program(ctx: crane.Flow) -> object:
        with pytest.raises(KeyError, match="empty"):
            await ctx.call(shout.options(retry=1), "")
        with pytest.raises(crane.CallFailed) as unknown:
            await ctx.call("missing")
        return [await ctx.call(shout, "a"), await ctx.call("echo", n=1), unknown.value.kind]

    assert run(program) == ["A", {"n": 1}, "invalid_input"]


def test_step_without_async_runs_where_it_is_called():
    async def program(ctx: crane.Flow) -> object:
        here = threading.current_thread().name
        return [thread_name() == here, await ctx.call(thread_name) == here]

    assert run(program) == [True, False]


def test_step_on_the_loop_is_retried_and_approved(server: crane.testing.Server):
    @crane.step(approve=True, retry={"initial": 0.01})
    def refund(order: str, cents: int = 500) -> int:
        ran["refund"] += 1
        return cents // (crane.current().attempt - 1)

    async def program(_: crane.Flow) -> int:
        return refund("A-17")

    handle = start(program)
    wait = server.question(handle)
    assert "A-17" in str(wait.text) and "500" in str(wait.text)
    assert run(lambda _: double(1)) == 2
    server.approve(handle)
    assert (handle.result(), ran["refund"]) == (500, 2)


@crane.step
def nap() -> None:
    crane.sync.current().sleep(1)


async def tool_on_loop(_: crane.Flow) -> object:
    return shout("a")


async def wait_on_loop(_: crane.Flow) -> object:
    return nap()


async def dropped_wait(ctx: crane.Flow) -> object:
    ctx.approve("Pay?")  # pyright: ignore[reportUnusedCoroutine]
    return crane.step(lambda: ran.update(["pay"]), name="pay")()


async def kept_wait(ctx: crane.Flow) -> object:
    @crane.step
    async def pay() -> None:
        ran["pay"] += 1

    approval = ctx.approve("Pay?")
    return [await pay(), approval]


async def dropped_before_wait(ctx: crane.Flow) -> object:
    ctx.sleep(1)  # pyright: ignore[reportUnusedCoroutine]
    return await ctx.signal("never")


async def run_in_workflow(_: crane.Flow) -> object:
    return await blocking.run_async("x")


ADVICE: dict[str, Callable[[crane.Flow], Awaitable[object]]] = {
    r"would block the event loop; use `await ctx.call\(shout": tool_on_loop,
    r'step "nap" has no `async` .* `await ctx.call\(nap': wait_on_loop,
    r'"approval" at .*test_workflows.py:\d+ is not awaited': dropped_wait,
    '"sleep" at .* is not awaited': dropped_before_wait,
    "is not awaited; put `await` before it": kept_wait,
    r"call blocking\(...\) directly instead of": run_in_workflow,
    "make @crane.step its outermost decorator": lambda ctx: ctx.call(functools.wraps(nap)(lambda: None)),
    "cannot call 42; pass a step": lambda ctx: ctx.call(42),  # pyright: ignore
    "invalid tool 42 of an agent; use a step": lambda ctx: ctx.agent("a", prompt="x", tools=[42]),  # pyright: ignore
    "is a call of double that is not awaited": lambda _: double(double(1)),  # pyright: ignore
    "has a default but no timeout": lambda ctx: ctx.signal("paid", default=None),
    "ctx.llm has no prompt": lambda ctx: ctx.llm("What is 2 + 2?"),
    "or @crane.tool its outermost": lambda ctx: ctx.agent("a", prompt="x", tools=[nap.function]),  # pyright: ignore
    'the undo "shout" needs "text"': lambda _: double.options(undo=shout)(1),
    r'argument "n" of step "double" .*ignore=\["n"\]': lambda _: double(threading.Lock()),  # pyright: ignore
}


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize("advice", ADVICE)
def test_gives_advice(advice: str):
    with pytest.raises((TypeError, ValueError, RuntimeError), match=advice):
        awaiting.run(register(ADVICE[advice]))
    assert not ran


def test_steps_may_be_made_first_and_awaited_later():
    async def program(_: crane.Flow) -> object:
        gate = asyncio.Semaphore(1)

        async def limited(call: Awaitable[int]) -> int:
            async with gate:
                return await call

        first, second = double(1), double(2)
        results = [await first, await second]
        for call in [double(3), double(4)]:
            results += [await call, await double(0)]
        held = double(5)
        task = asyncio.create_task(held)
        results += [await double(6), await task, *await asyncio.gather(limited(double(7)), limited(double(8)))]
        later_on = double(9)
        results += [await double(12), await later_on]
        shared = double(10)

        async def later() -> int:
            return await shared

        task = asyncio.create_task(later())
        return [*results, await double(11), await task]

    assert inspect.iscoroutinefunction(double) and inspect.isfunction(double) and copy.deepcopy(double) is double
    assert run(program) == [2, 4, 6, 0, 8, 0, 12, 10, 14, 16, 24, 18, 22, 20]


class Account:
    @crane.step
    async def balance(self) -> int:
        return 1


def closure(customer: str) -> Awaitable[str]:
    @crane.step
    async def whose() -> str:
        return customer

    return whose()


def test_refuses_equal_calls_that_differ_in_what_is_not_recorded():
    async def allowed(_: crane.Flow) -> object:
        labelled = [await Account().balance.options(name=name)() for name in "ab"]
        return [labelled, await closure("a"), await closure("b"), await asyncio.gather(closure("c"), closure("c"))]

    assert run(allowed) == [[1, 1], "a", "b", ["c", "c"]]
    with pytest.raises(TypeError, match="on different objects"):
        run(lambda _: asyncio.gather(Account().balance(), Account().balance()))
    with pytest.raises(TypeError, match="in closures with different variables"):
        run(lambda _: asyncio.gather(closure("a"), closure("b")))


def test_protected_step_needs_the_context_of_its_workflow():
    @crane.step(idempotent=False)
    def pay() -> str:
        return "paid"

    def program(_: crane.sync.Flow) -> object:
        with ThreadPoolExecutor(1) as pool:
            # Another test of this process may have called `instrument`, after which a pool carries the context.
            error = contextvars.Context().run(pool.submit, pay).exception()
            return [str(error), pool.submit(contextvars.copy_context().run, pay).result()]

    error, paid = run_blocking(program)
    assert "outside of a workflow" in error and "pay.function" in error
    assert paid == pay.function() == "paid"


def test_timeout_ends_both_kinds_of_step():
    cancelled, over = threading.Event(), threading.Event()
    # On a busy machine, a body may not begin before its timeout.
    begun: list[threading.Event] = []

    @crane.step(timeout=0.05, retry=1)
    async def slow() -> None:
        begun.append(cancelled)
        try:
            await asyncio.Event().wait()
        finally:
            cancelled.set()

    @crane.step(timeout="50ms", retry=1)
    def stuck() -> None:
        begun.append(over)
        while not crane.current().cancelled:
            time.sleep(0.01)
        over.set()

    def program(ctx: crane.sync.Flow) -> object:
        kinds: list[str] = []
        for call in (lambda: ctx.call(slow), stuck):
            with pytest.raises(crane.CallFailed, match="timeout of 0.05s") as raised:
                call()
            kinds.append(raised.value.kind)
        return kinds

    assert run_blocking(program) == ["timeout", "timeout"]
    assert all(ended.wait() for ended in begun)


def test_step_outlives_a_cancelled_caller():
    async def program(_: crane.Flow) -> object:
        started, may_end = asyncio.Event(), asyncio.Event()

        @crane.step(idempotent=False)
        async def pay() -> None:
            started.set()
            await may_end.wait()
            ran["pay"] += 1

        task = asyncio.create_task(pay())
        await started.wait()
        task.cancel()
        await double(1)
        asyncio.get_running_loop().call_later(0.05, may_end.set)
        return task.cancelled()

    assert run(program) is True
    assert ran["pay"] == 1


def test_task_that_spins_does_not_keep_calls_from_being_sent():
    async def program(_: crane.Flow) -> int:
        task = asyncio.create_task(double(4))
        while not task.done():
            await asyncio.sleep(0)
        return task.result()

    assert run(program) == 8


def test_blocking_code_makes_calls_side_by_side():
    async def on_own_loop() -> list[int]:
        return list(await asyncio.gather(double(2), double(3)))

    def program(ctx: crane.sync.Flow) -> object:
        signal, doubled = ctx.start(ctx.signal, "never"), ctx.start(double, 1)
        assert ctx.first([signal, doubled]) is doubled
        signal.cancel()
        return [
            doubled.result(),
            asyncio.run(on_own_loop()),
            shout("a"),
            ctx.call(awaiting, register(lambda _: double(5))),
        ]

    assert run_blocking(program) == [2, [4, 6], "A", 10]


def test_waits_have_types_and_defaults(server: crane.testing.Server):
    async def program(ctx: crane.Flow) -> object:
        day = await ctx.ask("When?", date)
        approval = await ctx.approve("Go?", timeout="1d", default=False)
        return [day.month, bool(approval), await ctx.signal("paid", int, timeout="1d", default=None)]

    handle = start(program)
    with pytest.raises(crane.ApiError):
        server.answer(handle, 7)
    server.answer(handle, "2027-03-01")
    server.skip(handle)
    server.skip(handle)
    assert handle.result() == [3, False, None]
    with pytest.raises(crane.Error, match="which is completed"):
        server.skip(handle)


def test_handle_streams_times_out_and_cancels():
    handle = awaiting.options(labels={"team": "red"}).start(register(lambda ctx: ctx.signal(ctx.labels["team"])))
    waiting = next(one for one in handle.stream() if isinstance(one, crane.Event) and one.data.get("kind") == "signal")
    assert waiting.data["text"] == "red"
    with pytest.raises(TimeoutError, match="it continues"):
        handle.result(timeout=0.05)
    handle.cancel()
    with pytest.raises(crane.CallFailed, match="was cancelled"):
        handle.result()


def test_calls_a_stored_plan(client: crane.sync.Client):
    stay = {"day": "${input.day}", "rooms": [1]}
    client.put_plan("stay", {"input": {"day": ""}, "steps": [{"id": "a", "tool": "echo", "input": stay}]})
    assert run_blocking(lambda ctx: ctx.plan("stay", {"day": date(2027, 5, 1)}, output=Stay).day.month) == 5


def test_ended_function_is_freed_without_the_collector():
    attempts: list[weakref.ref[Any]] = []

    async def program(ctx: Any) -> int:
        attempts.append(weakref.ref(ctx._attempt))
        return await double(1)

    gc.disable()
    try:
        assert [run(program) for _ in range(5)] == [2] * 5
        # Each thread that sends keeps its last batch.
        assert any(attempt() is None for attempt in attempts)
    finally:
        gc.enable()


def test_key_gives_the_same_run():
    keyed, program = awaiting.options(key="invoice é 7"), register(lambda _: double(1))
    assert keyed.start(program).run_id == keyed.start(program).run_id != awaiting.start(program).run_id
    with pytest.raises(crane.ApiError, match='the key "invoice é 7" belongs to a run with .*other arguments'):
        keyed.start("other")


def test_rejection_is_raised(server: crane.testing.Server):
    handle = start(lambda ctx: ctx.approve("Pay?"))
    server.reject(handle, comment="too much")
    with pytest.raises(crane.Rejected, match="too much"):
        handle.result()

"""What a cancel by the caller stops, and what must not count as one."""

import asyncio
import contextlib
import threading
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

import pytest
from kit import eventually

import crane
from crane._engine import attempt
from crane._engine.scope import hosts

pytestmark = [pytest.mark.interpreter, pytest.mark.filterwarnings("ignore::crane.ReplayWarning")]

worker = crane.Worker(grace=0)
seen: list[str] = []
gates = defaultdict[str, threading.Event](threading.Event)
programs: dict[str, Any] = {}


@pytest.fixture(scope="module", params=[False, True], ids=["undisturbed", "replayed"])
def shared(request: pytest.FixtureRequest) -> Iterator[crane.testing.Server]:
    with crane.testing.server(worker, replay=request.param) as server:
        yield server


@pytest.fixture
def server(shared: crane.testing.Server) -> Iterator[crane.testing.Server]:
    seen.clear()
    gates.clear()
    yield shared
    for gate in gates.values():
        gate.set()


@worker.workflow
async def awaiting(ctx: crane.Flow, program: str) -> Any:
    return await programs[program](ctx)


@worker.workflow
def blocking(ctx: crane.sync.Flow, program: str) -> Any:
    return programs[program](ctx)


def start(program: Any, flow: Any = awaiting) -> crane.sync.RunHandle[Any]:
    programs[name := f"{program.__qualname__}.{len(programs)}"] = program
    return flow.start(name)


def count(server: crane.testing.Server, run: crane.sync.RunHandle[Any], event: str) -> int:
    return sum(one.type == event for one in server.client().events(run))


def waits_for(server: crane.testing.Server, signal: str) -> bool:
    return any(one.text == signal for one in server.client().waits(kind="signal"))


@crane.step
def note(text: str) -> None:
    seen.append(text)


@crane.step
def reach(gate: str) -> None:
    """Ends when that gate is open."""
    gates[gate].wait()


@crane.step
def give_back(output: str | None = None) -> None:
    seen.append(f"undo {output}")


@crane.step(undo=give_back)
def book() -> str:
    return "seat"


@crane.step
def work() -> str:
    """Like a request to a provider, it goes on when it is told to stop."""
    gates["begun"].set()
    gates["work"].wait()
    seen.append("told" if crane.current().cancelled else "worked")
    return "machine"


@worker.workflow
async def purchase(ctx: crane.Flow) -> None:
    await ctx.call(book)
    await ctx.call(note, "booked")
    gates["booked"].set()
    await ctx.signal("pay")
    await ctx.call(note, "paid")


@worker.workflow
async def checkout(ctx: crane.Flow) -> None:
    await ctx.call(work.options(idempotent=False))
    await ctx.call(note, "shipped")


@worker.workflow
async def offer(ctx: crane.Flow, is_slow: bool) -> str:
    if is_slow:
        await ctx.signal("go")
    return "slow" if is_slow else "fast"


async def behind_a_wait(call: Any) -> None:
    """Passes a cancellation on only when it has resumed."""
    task = asyncio.ensure_future(call)
    try:
        await asyncio.wait([task])
    finally:
        task.cancel()


@pytest.mark.parametrize(("child", "effects"), [(True, ["booked", "undo seat"]), (False, ["booked"])])
def test_a_dropped_workflow_begins_no_step_and_only_a_child_undoes(
    server: crane.testing.Server, child: bool, effects: list[str]
):
    async def program(ctx: crane.Flow):
        task = asyncio.create_task(purchase.options(child=child)())
        await ctx.signal("cancel")
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        return await ctx.signal("end", str)

    run = start(program)
    eventually(lambda: waits_for(server, "pay"))
    run.signal("cancel")
    eventually(lambda: seen == effects and not waits_for(server, "pay"))
    run.signal("end", "done")
    assert (run.result(), seen, count(server, run, "call_dropped")) == ("done", effects, 1)


@pytest.mark.parametrize(("ending", "drops"), [("cancel", 1), ("cancel indirectly", 1), ("leave", 0), ("shield", 0)])
def test_only_a_cancel_just_before_the_end_is_a_drop(server: crane.testing.Server, ending: str, drops: int):
    async def program(ctx: crane.Flow):
        around: Any = {"cancel indirectly": behind_a_wait, "shield": ctx.shield}.get(ending, lambda call: call)
        task = asyncio.ensure_future(around(purchase.options(child=True)()))
        await ctx.signal("end")
        if ending != "leave":
            task.cancel()

    run = start(program)
    gates["booked"].wait()
    run.signal("end")
    run.result()
    assert count(server, run, "call_dropped") == drops


@pytest.mark.parametrize(("is_shielded", "drops"), [(False, 1), (True, 0)])
def test_a_handle_drops_its_call_and_its_shield_does_not(server: crane.testing.Server, is_shielded: bool, drops: int):
    def program(ctx: crane.sync.Flow):
        handle = ctx.start(work)
        reach("begun")
        (cancelled := ctx.shield(handle) if is_shielded else handle).cancel()
        with pytest.raises(RuntimeError, match="was cancelled"):
            cancelled.result()
        note("cancelled")
        gates["work"].set()
        return handle.result() if is_shielded else "machine"

    run = start(program, blocking)
    assert (run.result(), seen, count(server, run, "call_dropped")) == ("machine", ["cancelled", "worked"], drops)


def test_a_payment_under_a_dropped_workflow_runs_to_its_end(server: crane.testing.Server):
    async def program(ctx: crane.Flow):
        task = asyncio.create_task(checkout())
        await ctx.call(reach, "begun")
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(task, 0.01)
        await ctx.call(note, "gave up")
        gates["work"].set()

    (run := start(program)).result()
    assert (seen, run.get().unknown_outcomes or []) == (["gave up", "worked"], [])


def test_a_dropped_step_that_only_waits_ends(server: crane.testing.Server):
    @crane.step
    async def confirm() -> None:
        await crane.current().signal("confirmed")
        seen.append("confirmed")

    async def program(ctx: crane.Flow):
        task = asyncio.create_task(confirm())
        await ctx.signal("cancel")
        task.cancel()
        return await ctx.signal("confirmed", str)

    run = start(program)
    eventually(lambda: waits_for(server, "confirmed"))
    run.signal("cancel")
    run.signal("confirmed", "for the function")
    assert (run.result(), seen) == ("for the function", [])


def test_an_interruptible_step_is_told_and_holds_nothing_up(server: crane.testing.Server):
    @crane.step(interruptible=True)
    async def listen() -> None:
        gates["begun"].set()
        try:
            await asyncio.Event().wait()
        finally:
            gates["told"].set()

    async def program(ctx: crane.Flow):
        task = asyncio.create_task(listen())
        await ctx.call(reach, "begun")
        task.cancel()
        return "ended"

    assert start(program).result() == "ended" and gates["told"].wait()


def test_an_interruptible_tool_is_told(server: crane.testing.Server):
    async def program(ctx: crane.Flow):
        task = asyncio.create_task(listening_tool())
        await ctx.call(reach, "begun")
        task.cancel()
        await ctx.call(reach, "told")
        return "ended"

    assert start(program).result() == "ended"


@worker.tool(interruptible=True, timeout="1h")
async def listening_tool() -> None:
    gates["begun"].set()
    try:
        await asyncio.Event().wait()
    finally:
        gates["told"].set()


@pytest.mark.parametrize(
    ("cause", "option"), [("cancel", "undo"), ("cancel", "clean_up"), ("timeout", "undo"), ("interruption", "undo")]
)
def test_an_undo_waits_for_its_body_and_gets_the_late_output(server: crane.testing.Server, cause: str, option: str):
    async def program(ctx: crane.Flow):
        options: Any = {"timeout": 0.5, "retry": 1} if cause == "timeout" else {}
        options |= {option: give_back, "interruptible": cause == "interruption"}
        task = asyncio.create_task(ctx.call(work.options(**options)))
        await (ctx.call(reach, "begun") if cause == "interruption" else task)
        task.cancel()
        raise crane.Permanent("given up")

    run = start(program)
    gates["begun"].wait()
    if cause == "cancel":
        run.cancel()
    eventually(lambda: not is_in_worker(run))
    gates["work"].set()
    ended = server.client().wait(run)
    assert seen == ["told", "undo machine"] and ended.undo and not ended.undo.failed


@crane.step(undo=give_back)
async def give_up(has_inner_step: bool) -> None:
    """It ends when it is cancelled."""
    gates["waits"].set()
    await (asyncio.to_thread(work) if has_inner_step else asyncio.Future[str]())


@pytest.mark.parametrize("is_inside", [False, True])
def test_an_undo_waits_for_another_body_only_inside_its_step(server: crane.testing.Server, is_inside: bool):
    async def program(ctx: crane.Flow):
        await asyncio.gather(give_up(is_inside), *([] if is_inside else [ctx.call(work)]))

    run = start(program)
    gates["waits"].wait()
    gates["begun"].wait()
    run.cancel()
    if is_inside:
        eventually(lambda: not is_in_worker(run))
        assert [len(ids) for host in hosts for ids in host.overdue.going_on().values()] == [2]
        gates["work"].set()
    server.client().wait(run)
    assert seen == (["told", "undo None"] if is_inside else ["undo None"])
    gates["work"].set()
    eventually(lambda: "told" in seen)


def is_in_worker(run: crane.sync.RunHandle[Any]) -> bool:
    return any(one.attempt.task["run_id"] == run.run_id for host in hosts for one in list(host.executions.values()))


@pytest.mark.parametrize("end", ["completed", "failed", "cancelled"])
def test_a_clean_up_runs_however_the_run_ends(server: crane.testing.Server, end: str):
    async def program(ctx: crane.Flow):
        await ctx.call(book.options(undo=None, clean_up=give_back))  # pyright: ignore[reportArgumentType]
        gates["booked"].set()
        if await ctx.signal("end", str) == "failed":
            raise crane.Permanent("no")

    run = start(program)
    gates["booked"].wait()
    run.cancel() if end == "cancelled" else run.signal("end", end)
    assert (server.client().wait(run).status, seen) == (end, ["undo seat"])


async def first_offer(_: crane.Flow) -> list[str]:
    slow, fast = await offer.start_async(True), await offer.start_async(False)
    waits = [asyncio.ensure_future(run.result()) for run in (slow, fast)]
    done, losers = await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
    losers.pop().cancel()
    return [done.pop().result(), slow.run_id]


def first_offer_by_handles(ctx: crane.sync.Flow) -> list[str]:
    slow, fast = offer.start(True), offer.start(False)
    return [ctx.first([ctx.start(slow.result), ctx.start(fast.result)]).result(), slow.run_id]


@pytest.mark.parametrize("has_drops", [True, False])
@pytest.mark.parametrize(("program", "flow"), [(first_offer, awaiting), (first_offer_by_handles, blocking)])
def test_the_result_of_a_started_run_is_a_wait(
    server: crane.testing.Server, monkeypatch: pytest.MonkeyPatch, program: Any, flow: Any, has_drops: bool
):
    monkeypatch.setattr(attempt, "accepts_drop", lambda _: has_drops)  # pyright: ignore
    winner, slow = start(program, flow).result()
    offer.handle(slow).signal("go")
    assert (winner, offer.handle(slow).result()) == ("fast", "slow")


def test_a_function_that_is_tried_again_waits_anew_for_a_started_run(server: crane.testing.Server):
    async def program(ctx: crane.Flow):
        slow = await offer.start_async(True)
        result = asyncio.ensure_future(slow.result())
        await ctx.call(note, "beside")
        if not gates["failed"].is_set():
            gates["failed"].set()
            raise crane.Transient("again", retry_after=0.01)
        await slow.signal("go")
        return await result

    assert start(program).result() == "slow"


@pytest.mark.parametrize("options", [{"interruptible": True}, {"clean_up": give_back}])
def test_an_older_node_gets_no_new_option(server: crane.testing.Server, monkeypatch: pytest.MonkeyPatch, options: Any):
    monkeypatch.setattr(attempt, "accepts_drop", lambda _: False)  # pyright: ignore
    with pytest.raises(crane.Permanent, match=f"has {min(options)}.*upgrade the node"):
        start(lambda _: note.options(**options)("made"), blocking).result()  # pyright: ignore
    assert seen == []


def test_a_child_that_has_lost_a_race_under_earlier_rules_goes_on(
    server: crane.testing.Server, monkeypatch: pytest.MonkeyPatch
):
    async def program(ctx: crane.Flow):
        task = asyncio.create_task(purchase.options(child=True)())
        await ctx.signal("cancel")
        task.cancel()
        await ctx.call(note, "cancelled")
        if not gates["upgraded"].is_set():
            gates["upgraded"].set()
            raise crane.Transient("replay", retry_after=0.01)
        await ctx.signal("end")

    monkeypatch.setattr(attempt, "accepts_drop", lambda _: gates["upgraded"].is_set())  # pyright: ignore
    run = start(program)
    eventually(lambda: waits_for(server, "pay"))
    run.signal("cancel")
    eventually(lambda: waits_for(server, "end"))
    (child,) = (one.run_id for one in server.client().waits(kind="signal") if one.text == "pay")
    purchase.handle(child).signal("pay")
    purchase.handle(child).result()
    run.signal("end")
    assert (run.result(), seen) == (None, ["booked", "cancelled", "paid"])


def test_a_retried_run_gives_a_call_that_has_timed_out_another_chance(server: crane.testing.Server):
    async def program(ctx: crane.Flow):
        task = asyncio.create_task(offer(is_slow=True))
        await ctx.call(reach, "waiting")
        return await asyncio.wait_for(task, 3000 if gates["retried"].is_set() else 0.01)

    run = start(program)
    eventually(lambda: waits_for(server, "go"))
    gates["waiting"].set()
    assert server.client().wait(run).status == "failed"
    gates["retried"].set()
    server.client().retry(run)
    run.signal("go")
    assert run.result() == "slow"


@pytest.mark.parametrize("caller", ["step", "function"])
def test_the_next_attempt_continues_a_workflow_that_has_timed_out(server: crane.testing.Server, caller: str):
    async def buy() -> None:
        task = asyncio.create_task(purchase())
        await crane.current().call(reach, "booked")
        try:
            await asyncio.wait_for(task, 3000 if gates["timed out"].is_set() else 0.01)
        except asyncio.TimeoutError:
            gates["timed out"].set()
            raise crane.Transient("too slow", retry_after=0.01) from None

    async def program(_: crane.Flow):
        await (crane.step(buy) if caller == "step" else buy)()

    run = start(program)
    gates["timed out"].wait()
    run.signal("pay")
    assert (run.result(), seen) == (None, ["booked", "paid"])


def test_a_loop_that_cancels_all_its_tasks_drops_nothing(server: crane.testing.Server):
    other, serving = crane.Worker(server.url, grace=0), list[Any]()

    @other.workflow
    async def parent() -> None:
        await purchase.options(child=True)()

    async def main() -> crane.sync.RunHandle[None]:
        serving.append(asyncio.create_task(other.serve(on_ready=(is_ready := asyncio.Event()).set)))
        await is_ready.wait()
        run = await asyncio.to_thread(parent.start)
        await asyncio.to_thread(gates["booked"].wait)
        return run

    (run := asyncio.run(main())).cancel()
    assert count(server, run, "call_dropped") == 0


def nothing() -> None:
    pass


@pytest.mark.parametrize(
    ("define", "problem"),
    [
        (lambda: crane.step(interruptible=True, idempotent=False)(nothing), "runs at most once"),
        (lambda: crane.step(interruptible=True, reconcile="ask")(nothing), "runs at most once"),
        (lambda: crane.Worker().tool(interruptible=True, idempotent=False)(nothing), "runs at most once"),
        (lambda: listening_tool.options(delivery="at_most_once"), "runs at most once"),
        (lambda: purchase.options(interruptible=True), "cannot be interruptible"),
        (lambda: book.options(clean_up=give_back), "both undo and clean_up"),
    ],
)
def test_options_that_exclude_each_other_are_refused(define: Any, problem: str):
    with pytest.raises((TypeError, ValueError), match=problem):
        define()


@pytest.mark.parametrize("value", ["no", 0])
def test_interruptible_is_a_boolean(value: Any):
    for define in (
        lambda: crane.step(interruptible=value)(nothing),
        lambda: crane.Worker().tool(interruptible=value)(nothing),
        lambda: book.options(interruptible=value),
        lambda: listening_tool.options(interruptible=value),
    ):
        with pytest.raises(TypeError, match=r"invalid interruptible .*; use True or False"):
            define()


def test_first_takes_only_handles(server: crane.testing.Server):
    def program(ctx: Any) -> None:
        with pytest.raises(TypeError, match=r"ctx\.first cannot wait for .*; pass handles"):
            ctx.first([book])

    start(program, blocking).result()

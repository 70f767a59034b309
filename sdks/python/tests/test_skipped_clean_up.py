"""A call in clean-up code that a cancel or a timeout skips gives a warning, and nothing else does."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator, Iterator
from typing import Any

import pytest
from kit import eventually

import crane
from crane._engine import skipped, upkeep

pytestmark = [pytest.mark.interpreter, pytest.mark.filterwarnings("ignore::crane.ReplayWarning")]

worker = crane.Worker()


@crane.step
async def release() -> None:
    pass


@crane.step
async def other(number: int) -> None:
    await crane.current().signal("never")


@contextlib.asynccontextmanager
async def held() -> AsyncGenerator[None, None]:
    try:
        yield
    finally:
        await release()


@worker.workflow
async def in_finally(ctx: crane.Flow) -> None:
    try:
        await ctx.signal("done")
    finally:
        await release()


@worker.workflow
async def in_with(ctx: crane.Flow) -> None:
    async with held():
        await ctx.signal("done")


@worker.workflow
async def shielded(ctx: crane.Flow) -> None:
    try:
        await ctx.signal("done")
    except asyncio.CancelledError:
        await asyncio.shield(release())
        raise


@worker.workflow
def in_thread(ctx: crane.sync.Flow) -> None:
    try:
        ctx.signal("done")
    finally:
        ctx.call(release)


@worker.workflow
async def beside_innocent_code(ctx: crane.Flow) -> None:
    """The unwinding gives the second task its place, and the wait in `finally` has no effect."""

    async def one(number: int) -> None:
        async with place:
            await other(number)

    place = asyncio.Semaphore(1)
    try:
        await asyncio.wait([asyncio.create_task(one(number)) for number in range(2)])
    finally:
        try:
            await ctx.sleep("1s")
        finally:
            await release()


@pytest.fixture(scope="module")
def server() -> Iterator[crane.testing.Server]:
    with crane.testing.server(worker) as server:
        yield server


def waiting(server: crane.testing.Server, flow: Any) -> crane.sync.RunHandle[Any]:
    run = flow.start()
    eventually(lambda: any(one.run_id == run.run_id for one in server.client().waits()))
    return run


def warnings(run: crane.sync.RunHandle[Any]) -> list[tuple[str, str]]:
    return [(one.kind, one.message) for one in run.get().warnings or ()]


def check_warning(run: crane.sync.RunHandle[Any]) -> None:
    ((kind, message),) = eventually(lambda: warnings(run))
    assert kind == "skipped_clean_up" and f'step "release" at {__file__}:' in message and "clean_up=" in message


@pytest.mark.parametrize("flow", [in_finally, in_with, shielded, in_thread, beside_innocent_code])
def test_a_cancel_warns(server: crane.testing.Server, flow: Any):
    (run := waiting(server, flow)).cancel()
    check_warning(run)


def test_the_timeout_of_the_run_warns(server: crane.testing.Server):
    check_warning(in_finally.options(timeout="500ms").start())


@pytest.mark.parametrize("is_cancelled", [True, False])
def test_a_suspended_function_warns_only_if_it_is_cancelled(
    server: crane.testing.Server, monkeypatch: pytest.MonkeyPatch, is_cancelled: bool
):
    def send(*args: Any) -> Any:
        put_off = original(*args)
        answered.append(not put_off)
        return put_off

    original, answered = vars(skipped.SkippedCalls)["_send"], list[bool]()
    monkeypatch.setattr(skipped.SkippedCalls, "_send", send)
    monkeypatch.setattr(upkeep, "WAITS_SECONDS", 0.0)
    run = in_finally.start()
    eventually(lambda: any(answered))
    if is_cancelled:
        run.cancel()
        check_warning(run)
    else:
        run.signal("done")
        assert (run.result(), warnings(run)) == (None, [])

"""A waiting function stays in its worker if its replay would be expensive."""

import asyncio
import contextvars
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import httpx
import pytest
from scripted_model import Model

import crane
from crane._engine import stays, upkeep

worker = crane.Worker(stay_memory=2_000_000)
BIG = 250_000
"""A result that is worth a stay. The worker has memory for one such function."""


@crane.step
async def fetch(size: int) -> str:
    return "x" * size


@crane.step
async def wait_inside() -> None:
    await crane.current().signal("go")


async def wait(ctx: crane.Flow, size: int, way: str = "") -> int:
    await fetch(size)
    if way == "framework":
        # A timer without a frame of the user's behind it.
        loop = asyncio.get_running_loop()
        loop.call_soon(loop.call_later, 2, print, context=contextvars.copy_context())
    elif way.startswith("http"):
        async with httpx.AsyncClient(trust_env=False) as client:
            body = {"model": "m", "stream": True, "messages": [{"role": "user", "content": "x" * 50_000}]}
            await client.post(f"{way}/chat/completions", json=body)
    await (wait_inside() if way == "step" else ctx.signal("go"))
    return ctx.attempt


waiter = worker.workflow(wait, name="waiter")


@pytest.fixture(autouse=True)
def impatient(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(upkeep, "WAITS_SECONDS", 0.05)
    monkeypatch.setattr(stays, "LEAST_COST", 0.001)
    monkeypatch.setattr(stays, "_SECONDS_PER_COST", 1e9)


@pytest.fixture(scope="module")
def client(model: Model) -> Iterator[crane.sync.Client]:
    crane.instrument()
    with crane.testing.server(worker, config=model.config()) as server, server.client() as client:
        yield client


def until(client: crane.sync.Client, run: Any, type: str) -> None:
    next(event for event in client.events(run) if event.type == type)


def waiting(client: crane.sync.Client, flow: Any, *args: object) -> Any:
    run = flow.start(*args)
    next(event for event in client.events(run) if event.data.get("kind") == "signal")
    return run


def attempts(client: crane.sync.Client, run: Any) -> int:
    client.signal(run, "go")
    return run.result()


def test_only_an_expensive_function_stays(client: crane.sync.Client, model: Model):
    large, talking = waiting(client, waiter, BIG), waiting(client, waiter, 1, model.base_url)
    until(client, small := waiting(client, waiter, 1), "code_suspended")
    assert [attempts(client, run) for run in (large, talking, small)] == [1, 1, 2]


def test_the_limit_of_memory_ends_the_stay_that_saves_least(client: crane.sync.Client):
    first, second = waiting(client, waiter, BIG), waiting(client, waiter, BIG + 50_000)
    until(client, first, "code_suspended")
    assert [attempts(client, first), attempts(client, second)] == [2, 1]


@pytest.mark.parametrize("way", ["step", "framework"])
def test_a_function_leaves_before_a_timeout_could_end_its_wait(client: crane.sync.Client, way: str):
    until(client, run := waiting(client, waiter, BIG, way), "code_suspended")
    assert attempts(client, run) == 2


def test_an_attempt_that_has_only_replayed_does_not_stay(client: crane.sync.Client):
    """Otherwise workers that are killed during one long wait would poison the run."""
    first, second = waiting(client, waiter, BIG), waiting(client, waiter, BIG + 50_000)
    suspensions = (event for event in client.events(first) if event.type == "code_suspended")
    next(suspensions)
    attempts(client, second)
    client.try_now(first, "waiter")
    next(suspensions)
    assert attempts(client, first) == 3


def test_a_function_under_a_cap_gives_up_its_place(client: crane.sync.Client):
    client.put_cap("one", on=["waiter"], parallel=1)
    try:
        first, second = waiting(client, waiter, BIG), waiting(client, waiter, 1)
        assert attempts(client, first) == 2 and attempts(client, second)
    finally:
        client.delete_cap("one")


def test_a_full_worker_keeps_the_expensive_function_until_it_stops(
    client: crane.sync.Client, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(upkeep, "WAITS_SECONDS", 600)
    small = crane.Worker(workflow_slots=10, grace=600)
    flow = small.workflow(wait, name="crowded")

    async def main() -> Any:
        async with small.running():
            large = await asyncio.to_thread(waiting, client, flow, BIG)
            first = await asyncio.to_thread(waiting, client, flow, 1)
            await asyncio.gather(*(flow.start_async(1) for _ in range(10)))
            await asyncio.to_thread(until, client, first, "code_suspended")
            assert await asyncio.to_thread(attempts, client, large) == 1
            return await asyncio.to_thread(waiting, client, flow, BIG)

    until(client, asyncio.run(main()), "code_suspended")


def test_invalid_limits_are_named():
    invalid: dict[str, list[Any]] = {
        "stay_memory": ["256MB", None, float("nan"), True, -1],
        "max_stay": [-1, True, timedelta(seconds=-1), "x", None, float("inf")],
    }
    for option, values in invalid.items():
        for value in values:
            with pytest.raises(ValueError, match=f"^invalid {option} "):
                crane.Worker(**{option: value})
    assert [crane.Worker(max_stay=one).max_stay for one in (0, 1.5, "1m", timedelta(hours=1))] == [0, 1.5, 60, 3600]


def test_max_stay_ends_a_stay(client: crane.sync.Client):
    brief = crane.Worker(max_stay="200ms")
    flow = brief.workflow(wait, name="brief")

    async def main() -> None:
        async with brief.running():
            await asyncio.to_thread(until, client, await flow.start_async(BIG), "code_suspended")

    asyncio.run(main())

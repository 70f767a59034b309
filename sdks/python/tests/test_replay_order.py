"""Timers of the language and answers of models come at the same places in a replay."""

import asyncio
import json
import threading
import time
from typing import Any

import httpx
import pytest
from replays import Way, attempts, effect, effects, pause
from scripted_model import Model

import crane
from crane._engine import timers, upkeep
from crane._model_proxy import providers

pytestmark = pytest.mark.interpreter


@pytest.fixture(autouse=True)
def impatient(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(upkeep, "WAITS_SECONDS", 0.05)
    crane.instrument()


async def in_task(wait: Any, seconds: float):
    return await asyncio.create_task(asyncio.wait_for(wait, seconds))


@pytest.mark.parametrize("limit", [asyncio.wait_for, in_task])
def test_timer_keeps_the_function_in_memory_and_its_wait_stays_cancelled(way: Way, limit: Any):
    async def program(ctx: crane.Flow):
        with pytest.raises(asyncio.TimeoutError):
            # A replay that waited for this timer would not end.
            await limit(ctx.signal("accepted"), 3000 if effects else 0.5)
        return await effect("expired")

    seen = way.check(program, "expired", "expired")
    assert sum(event.type == "step_waiting" for event in way.server.client().events(seen.run.run_id)) == 1


def test_function_that_a_timer_has_woken_is_not_suspended_while_its_loop_is_busy(way: Way):
    async def program(ctx: crane.Flow):
        other = asyncio.ensure_future(ctx.signal("never"))
        await asyncio.wait([other], timeout=0.3)
        threading.Event().wait(0.5)
        other.cancel()
        return await effect("expired")

    way.check(program, "expired", "expired")


def test_timer_that_has_won_wins_again(way: Way):
    fell_back = threading.Event()

    @crane.step
    async def quote() -> int:
        await asyncio.to_thread(fell_back.wait)
        return 7

    async def program(ctx: crane.Flow):
        task = asyncio.ensure_future(quote())
        try:
            await effect(f"bought at {await asyncio.wait_for(asyncio.shield(task), 0.05)}")
        except asyncio.TimeoutError:
            await effect("fell back")
        fell_back.set()
        return [await task, pause()]

    way.check(program, [7, None], "fell back")


def test_timer_fires_behind_the_ends_that_came_before_it(way: Way):
    async def talk(ctx: crane.Flow, said: list[str]):
        said += [await effect("a"), await effect("b")]
        await ctx.signal("never")

    async def program(ctx: crane.Flow):
        said: list[str] = []
        task = asyncio.create_task(talk(ctx, said))
        while len(said) < 2:
            await asyncio.sleep(0.02)
        task.cancel()
        return await effect("".join(said))

    way.check(program, "ab", "a", "b", "ab")


def test_pause_before_a_timeout_has_no_place_and_holds_nothing_up(way: Way):
    async def program(ctx: crane.Flow):
        await asyncio.sleep(0.01)
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(ctx.signal("accepted"), 0.05)
        return [await effect("expired"), await effect("told")]

    way.check(program, ["expired", "told"], "expired", "told")


@pytest.mark.parametrize("is_in_step", [False, True])
def test_timer_that_fires_beside_a_call_stays_behind_the_timer_before_that_call(way: Way, is_in_step: bool):
    async def both() -> list[str]:
        ctx, fired = crane.current(), list[str]()

        async def first() -> None:
            await asyncio.sleep(0.01)
            fired.append("first")
            await ctx.signal("go")

        task = asyncio.create_task(first())
        await asyncio.sleep(0.3)
        fired.append("second")
        await effect(" ".join(fired))
        await task
        return fired

    async def program(_: object):
        return await (crane.step(both) if is_in_step else both)()

    handle = way.start(program)
    next(event for event in way.server.client().events(handle) if event.type == "code_suspended")
    handle.signal("go")
    seen = way.end(handle)
    assert (seen.result, seen.effects) == (["first", "second"], ["first second"])


def test_timers_that_race_only_each_other_keep_their_order(way: Way):
    async def program(_: object):
        # As if a call before one of them had taken its time.
        slow, fast = (asyncio.create_task(asyncio.sleep(one)) for one in ((0.01, 3000) if effects else (3000, 0.01)))
        await asyncio.wait([slow, fast], return_when=asyncio.FIRST_COMPLETED)
        winner = "slow" if slow.done() else "fast"
        slow.cancel()
        fast.cancel()
        return await effect(winner)

    way.check(program, "fast", "fast")


def test_replay_without_the_timer_is_held(way: Way):
    async def program(ctx: crane.Flow):
        if len(attempts) == 1:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(ctx.signal("accepted"), 0.05)
            await ctx.signal("deployed")
        return await effect("shipped")

    handle = way.start(program)
    client = way.server.client()
    for event in client.events(handle):
        if event.type == "code_suspended":
            break
    handle.signal("deployed")
    assert "did not set it again" in json.dumps(way.server.question(handle).model_dump(mode="json")) and not effects
    way.server.answer(handle, "repeat")
    assert way.end(handle).result == "shipped"


@pytest.mark.parametrize(("file", "warns"), [(__file__, ["local_timer"]), ("/site-packages/agent.py", [])])
def test_far_timer_and_one_of_a_package_are_dropped(way: Way, file: str, warns: list[str]):
    package: dict[str, Any] = {"__name__": "agent", "asyncio": asyncio}
    exec(compile("async def limit(wait, seconds): return await asyncio.wait_for(wait, seconds)", file, "exec"), package)

    async def program(ctx: crane.Flow):
        return await package["limit"](ctx.signal("go", int), timers.LONGEST_SECONDS + 60 if warns else 45)

    handle = way.start(program)
    next(event for event in way.server.client().events(handle) if event.type == "code_suspended")
    handle.signal("go", 1)
    seen = way.end(handle)
    assert (seen.result, list(seen.warnings)) == (1, warns)


async def by_httpx(url: str, body: object) -> str:
    async with httpx.AsyncClient(verify=False) as client, client.stream("POST", url, json=body) as response:
        lines: list[str] = []
        async for line in response.aiter_lines():
            if "[DONE]" in line:
                break
            lines.append(line)
        return "\n".join(lines)


async def by_aiohttp(url: str, body: object) -> str:
    import aiohttp

    async with aiohttp.ClientSession() as session, session.post(url, json=body, raise_for_status=True) as response:
        return "".join([line.decode() async for line in response.content])


def test_timer_that_has_beaten_an_answer_waits_for_its_request(way: Way, model: Model):
    may_end = threading.Event()
    model.before_end = lambda _: may_end.wait()

    async def ask() -> None:
        # The replay's client is slower than its timer.
        await asyncio.to_thread(time.sleep, 0.2 if effects else 0)
        body = {"model": "m", "stream": True, "messages": [{"role": "user", "content": "a"}]}
        await by_httpx(f"{model.base_url}/chat/completions", body)

    async def program(_: object):
        task = asyncio.create_task(ask())
        await asyncio.wait([task], timeout=0.001 if effects else 0.5)
        await effect("late")
        may_end.set()
        await task
        return await effect("told")

    way.check(program, "told", "late", "told")


def test_requests_keep_their_order_while_providers_are_listed(way: Way, model: Model, monkeypatch: pytest.MonkeyPatch):
    model.before_end = lambda _: None
    listed, delays = providers.listed, [0.0, 0.2]

    async def slowly(*args: Any) -> Any:
        await asyncio.sleep(delays.pop() if delays else 0)
        return await listed(*args)

    async def step_of(client: httpx.AsyncClient) -> str:
        body = {"model": "m", "stream": True, "messages": [{"role": "user", "content": "a"}]}
        return (await client.post(f"{model.base_url}/chat/completions", json=body)).headers["x-crane-step"][-1]

    async def program(_: object):
        async with httpx.AsyncClient(verify=False) as client:
            return await effect("".join(await asyncio.gather(step_of(client), step_of(client))))

    monkeypatch.setattr(providers, "listed", slowly)
    way.check(program, "12", "12")


def test_timer_that_fires_while_providers_are_listed_beats_the_answer_again(
    way: Way, model: Model, monkeypatch: pytest.MonkeyPatch
):
    model.before_end = lambda _: None
    listed, has_fired = providers.listed, asyncio.Event()

    async def after_the_timer(*args: Any) -> Any:
        await has_fired.wait()
        return await listed(*args)

    async def program(_: object):
        body = {"model": "m", "stream": True, "messages": [{"role": "user", "content": "a"}]}
        async with httpx.AsyncClient(verify=False) as client:
            request = asyncio.create_task(client.post(f"{model.base_url}/chat/completions", json=body))
            await asyncio.sleep(0)
            # In a replay, the recorded answer would be there long before the timer.
            done, _ = await asyncio.wait([request], timeout=3000 if "answered" in effects else 0.001)
            result = await effect("in time" if done else "late")
            has_fired.set()
            await request
            await effect("answered")
            return result

    monkeypatch.setattr(providers, "listed", after_the_timer)
    way.check(program, "late", "late", "answered")


@pytest.mark.parametrize("listing_seconds", [0, 1.5])
def test_answer_that_has_beaten_a_timer_beats_it_again(
    way: Way, model: Model, monkeypatch: pytest.MonkeyPatch, listing_seconds: float
):
    model.before_end = lambda _: None
    listed = providers.listed

    async def slowly(*args: Any) -> Any:
        # In the replay, this may take longer than it would wait for a request that its code no longer makes.
        await asyncio.to_thread(time.sleep, listing_seconds if effects else 0)
        return await listed(*args)

    monkeypatch.setattr(providers, "listed", slowly)

    async def program(_: object):
        body = {"model": "m", "stream": True, "messages": [{"role": "user", "content": "a"}]}
        # The replay is slower than its timer.
        await asyncio.wait_for(by_httpx(f"{model.base_url}/chat/completions", body), 0.001 if effects else 3000)
        return await effect("in time")

    way.check(program, "in time", "in time")


@pytest.mark.parametrize("post", [by_httpx, by_aiohttp])
def test_answers_of_models_come_in_their_recorded_order(way: Way, model: Model, post: Any):
    may_end = {name: threading.Event() for name in "abc"}
    may_end["c"].set()
    model.requests.clear()
    model.before_end = lambda prompt: may_end[prompt].wait()

    async def ask(prompt: str) -> str:
        body = {"model": "m", "stream": True, "messages": [{"role": "user", "content": prompt}]}
        assert "said " in await post(f"{model.base_url}/chat/completions", body)
        return prompt

    async def program(_: object):
        order = ""
        for answer in asyncio.as_completed([asyncio.create_task(ask(prompt)) for prompt in "abc"]):
            order += await answer
            may_end["b" if len(order) == 1 else "a"].set()
        await effect(order)
        return order

    way.check(program, "cba", "cba")
    assert len(model.requests) == 3

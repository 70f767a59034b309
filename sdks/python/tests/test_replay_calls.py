"""Calls that a replay could repeat, swap or lose: about other runs, in threads, of namesakes, and without `await`."""

import asyncio
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import httpx
import pytest
import requests
from replays import Way, attempts, effect, effects, pause
from scripted_model import Model

import crane


@pytest.fixture(autouse=True)
def instrumented():
    crane.instrument()


def test_requests_about_another_run_are_made_once(way: Way):
    async def program(_: object):
        box = await way.inbox.start_async()
        await box.signal("mail", "hello")
        effects.append((await box.get()).labels["customer"])
        await box.signal("mail", "end")
        return await box.result()

    seen = way.end(way.start(program, labels={"customer": "ada"}))
    assert (seen.result, set(seen.effects), seen.warnings) == (["hello"], {"ada"}, {})


def test_replay_sees_another_run_as_it_was(way: Way):
    def program(_: object):
        box = way.inbox.start()
        was_cancelled = box.get().status == "cancelled"
        with pytest.raises(TimeoutError):
            box.result(timeout=0.01)
        box.cancel()
        with pytest.raises(crane.CallFailed, match="was cancelled"):
            box.result()
        return was_cancelled

    way.check(program, False)


def sender(module: str) -> Any:
    def send(to: str) -> str:
        effects.append(module)
        return module

    send.__module__ = module
    return crane.step(send)


def test_recorded_call_is_withheld_from_a_namesake(way: Way):
    mail, sms = sender("mail"), sender("sms")

    def program(_: object):
        is_deployed = len(attempts) > 1 or not way.replays
        return [*([sms("ada")] if is_deployed else []), mail("ada")]

    way.check(program, ["sms", "mail"], *(["mail", "sms"] if way.replays else ["sms", "mail"]), warns="same_name")


def test_moved_function_keeps_its_record(way: Way):
    def program(_: object):
        # The function of the first attempt is gone, as after a deployment.
        crane._engine.origins._loaded.pop("send", None)  # pyright: ignore
        return sender(f"module{len(attempts)}")("ada")

    way.check(program, "module1", "module1")


async def dropping(_: object):
    effect("charge")  # pyright: ignore[reportUnusedCoroutine]
    await effect("ship")


async def branching(_: object):
    if effect("charge"):  # pyright: ignore[reportUnnecessaryComparison]
        await effect("ship")


async def calling(ctx: crane.Flow):
    ctx.call(pause)  # pyright: ignore[reportUnusedCoroutine]
    await effect("ship")


@pytest.mark.parametrize("program", [dropping, branching, calling])
def test_dropped_call_fails_the_run_before_the_next(way: Way, program: Any):
    seen = way.run(program)
    assert f"{__file__}:{program.__code__.co_firstlineno + 1} is not awaited" in str(seen.result) and not seen.effects


def test_call_that_is_never_started_gives_a_warning(way: Way):
    async def program(_: object):
        choices = {"a": effect("a"), "b": effect("b")}
        return await choices["a"]

    assert 'step "effect"' in way.check(program, "a", "a", warns="unawaited").warnings["unawaited"]


def test_call_of_a_cancelled_task_gives_none(way: Way):
    async def program(_: object):
        for task in (asyncio.create_task(effect("a")), asyncio.create_task(asyncio.wait_for(effect("b"), 9))):
            task.cancel()
        return await effect("c")

    way.check(program, "c", "c")


@crane.step
def use(thing: object) -> None:
    effects.append("used")


@crane.step(idempotent=False)
def pay() -> None:
    effects.append("paid")


class Account:
    @crane.step
    def balance(self) -> int:
        return 1


async def in_thread(_: object):
    def caught():
        with suppress(RuntimeError):
            pay()

    (thread := threading.Thread(target=caught)).start()
    await asyncio.to_thread(thread.join)


async def without_json(_: object):
    use(object())


async def twins(_: object):
    return [Account().balance(), Account().balance()]


async def blocked(ctx: crane.Flow):
    nap: Any = crane.step(lambda: ctx.sleep(1), name="nap")
    nap()


@pytest.mark.parametrize(
    ("mistake", "said"),
    [(in_thread, "outside of a workflow"), (without_json, "no JSON form"), (twins, "apart"), (blocked, "would block")],
)
def test_error_of_use_that_a_framework_catches_gives_a_warning(way: Way, mistake: Any, said: str):
    async def program(ctx: crane.Flow):
        with suppress(Exception):
            await mistake(ctx)
        return pause()

    assert said in way.check(program, None, warns="misuse").warnings["misuse"]


def test_jobs_of_a_thread_pool_are_recorded(way: Way, model: Model):
    model.requests.clear()

    def ask(prompt: str) -> bool:
        body = {"model": "m", "stream": True, "messages": [{"role": "user", "content": prompt}]}
        return prompt in requests.post(f"{model.base_url}/chat/completions", json=body).text

    def program(_: object):
        with ThreadPoolExecutor(3) as pool:
            answers = list(pool.map(ask, ["one", "two"]))
            pool.submit(pay).result()
        return [*answers, pause()]

    way.check(program, [True, True, None], "paid")
    assert len(model.requests) == 2


def test_job_that_cannot_be_recorded_still_runs(way: Way):
    def program(_: object):
        pause()
        with ThreadPoolExecutor(1) as pool:
            pool.submit(use, object()).result()

    way.check(program, None, "used", warns="misuse")


def test_job_that_outlives_its_step_still_runs(way: Way):
    may_run, jobs = threading.Event(), list[Any]()

    with ThreadPoolExecutor(1) as pool:

        @crane.step
        def launch() -> None:
            jobs.append(pool.submit(lambda: may_run.wait() and use(1)))

        def program(_: object):
            launch()
            may_run.set()
            jobs[0].result()

        seen = way.run(program)
    assert (seen.result, seen.effects) == (None, ["used"])
    assert "misuse" in seen.warnings or way.replays


class Session:
    session_id = "ada"

    def __init__(self) -> None:
        self.items: list[object] = []

    async def get_items(self) -> list[int]:
        return list(self.items)  # pyright: ignore[reportReturnType]

    async def add_items(self, items: list[object]) -> None:
        self.items += items

    pop_item = clear_session = add_items


def test_recorded_store_does_not_see_its_own_future(way: Way):
    session = crane.recorded(Session())

    async def program(_: object):
        before = await crane.recorded(session).get_items()
        await session.add_items(["hello"])
        return [before, await session.get_items()]

    way.check(program, [[], ["hello"]])
    assert asyncio.run(session.get_items()) == ["hello"]
    with pytest.raises(TypeError, match='has no method "load"'):
        crane.recorded(Session(), reads=["load"])


@pytest.mark.parametrize("client", ["httpx", "requests", "urllib", "crane", "socket"])
@pytest.mark.parametrize("in_step", [False, True])
def test_request_outside_of_steps_gives_a_warning(way: Way, model: Model, client: str, in_step: bool):
    url = f"{way.server.url}/api/v1/runs"

    def request() -> None:
        with crane.sync.Client(way.server.url) as own:
            {
                "httpx": lambda: httpx.get(url, verify=False),
                "requests": lambda: requests.get(url),
                "urllib": lambda: urllib.request.urlopen(url).close(),
                "crane": lambda: own.list(),
                "socket": lambda: __import__("socket").create_connection(("127.0.0.1", model.server_port)).close(),
            }[client]()

    seen = way.check(
        lambda _: crane.step(request)() if in_step else request() or pause(),
        None,
        warns="" if in_step else "unrecorded_io",
    )
    assert in_step or (len(seen.run.warnings or ()) == 1 and __file__ in seen.warnings["unrecorded_io"])


def test_replaying_is_true_on_old_ground(way: Way):
    def program(ctx: crane.sync.Flow):
        effects.append(ctx.replaying)
        pause()
        return ctx.replaying

    way.check(program, False, *([False, True] if way.replays else [False]))

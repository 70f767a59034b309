"""What saves a step changes of thread and turns of the loop, and what happens when those ways are closed."""

import asyncio
import contextvars
import itertools
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

import crane
from crane._engine import entry_sender
from crane._http.direct import DirectConnection
from crane._protocol import session
from crane._worker.runner import Runner

worker = crane.Worker()
seen: list[object] = []
has_blocked, may_go_on = threading.Event(), threading.Event()


@crane.step
async def add(n: int) -> int:
    return n + 1


@crane.step
def add_in_thread(n: int) -> int:
    seen.append(n)
    return n + 1


@worker.tool
async def shout(text: str) -> str:
    return text.upper()


@worker.workflow
async def length(text: str) -> int:
    return await add(len(text)) - 1


@worker.workflow
async def block_loop() -> bool:
    has_blocked.set()
    return may_go_on.wait(60)


@worker.workflow
def free_loop() -> None:
    may_go_on.set()


@worker.workflow
def count(steps: int) -> int:
    n = 0
    for _ in range(steps):
        n = add_in_thread(n)
    return n


@worker.workflow
async def beside_a_task() -> list[str]:
    order: list[str] = []
    event, own = asyncio.Event(), asyncio.current_task()

    @crane.step
    async def wake() -> bool:
        event.set()
        return asyncio.current_task() not in (own, None)

    async def listen() -> None:
        await event.wait()
        order.append("listener")

    listener = asyncio.create_task(listen())
    order.append("caller" if await wake() else "no task of its own")
    await listener
    return order


@worker.workflow
async def withdraw_a_callback() -> list[str]:
    called: list[str] = []
    asyncio.get_running_loop().call_soon(called.append, "callback", context=contextvars.copy_context()).cancel()
    await add(1)
    return called


@pytest.fixture
def server() -> Iterator[crane.testing.Server]:
    seen.clear()
    with crane.testing.server() as server:
        yield server


def serve(test: Callable[[], object], prepare: Callable[[asyncio.AbstractEventLoop], object] = id) -> Any:
    async def main() -> object:
        prepare(asyncio.get_running_loop())
        async with worker.running():
            return await asyncio.to_thread(test)

    return asyncio.run(main())


def lend_at_once(monkeypatch: pytest.MonkeyPatch, seconds: float) -> list[None]:
    """Returns a list with an item for each response that the loop has read."""
    polls: list[None] = []
    proceed = Runner.proceed
    monkeypatch.setattr(session, "_RESPONSES_BEFORE_LOAN", 0)
    monkeypatch.setattr(session, "_LOAN_SECONDS", seconds)
    monkeypatch.setattr(Runner, "proceed", lambda self: (polls.append(None), proceed(self)))  # pyright: ignore
    return polls


def until_loop_polls(polls: list[None]) -> None:
    polls.clear()
    while not polls:
        assert length.run("ab") == 2


def test_loop_leaves_tools_and_long_responses_to_the_thread(
    server: crane.testing.Server, monkeypatch: pytest.MonkeyPatch
):
    polls = lend_at_once(monkeypatch, 600)

    def test() -> None:
        with server.client() as client:
            until_loop_polls(polls)
            assert client.wait(client.submit([shout.step("a", text="x")])).result == "X"
            until_loop_polls(polls)
            assert length.run("x" * 200_000) == 200_000
            until_loop_polls(polls)
            server.kill()
            server.start()
            until_loop_polls(polls)

    serve(test)


@pytest.mark.usefixtures("server")
def test_thread_polls_again_when_the_loop_is_blocked(monkeypatch: pytest.MonkeyPatch):
    polls = lend_at_once(monkeypatch, 0.5)

    def test() -> None:
        until_loop_polls(polls)
        blocked = block_loop.start()
        has_blocked.wait()
        free_loop.run()
        assert blocked.result()

    serve(test)


@pytest.mark.usefixtures("server")
def test_function_without_async_sends_its_entries_and_survives_lost_answers(monkeypatch: pytest.MonkeyPatch):
    receive, numbers, lost = DirectConnection[Any].receive, itertools.count(1), list[str]()

    def lose_some(connection: DirectConnection[Any]) -> bytes | None:
        data = receive(connection)
        if data and next(numbers) % 4 == 0:
            lost.append(threading.current_thread().name)
            raise ConnectionResetError
        return data

    monkeypatch.setattr(DirectConnection, "receive", lose_some)
    monkeypatch.setattr(entry_sender, "_LOOK_SECONDS", 1)
    assert serve(lambda: count.run(40)) == 40
    assert seen == list(range(40))
    assert "crane-tool" in lost


@pytest.mark.usefixtures("server")
def test_tasks_that_run_at_once_overtake_nothing_of_their_function():
    def test() -> None:
        assert beside_a_task.run() == ["listener", "caller"]
        assert withdraw_a_callback.run() == []

    serve(test)
    serve(test, lambda loop: loop.set_task_factory(getattr(asyncio, "eager_task_factory", None)))

"""Workflows that the testing kit replays after each call, with a model that is a script."""

import asyncio
import logging
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from datetime import date
from typing import Any

import pytest
from kit import Call, Model, Reply, Request

import crane

Program = Callable[[crane.Flow], Awaitable[object]]

worker = crane.Worker()
programs: list[Program] = []
ran = Counter[str]()


@dataclass
class Stay:
    day: date
    rooms: set[int]


@crane.step
async def double(n: int) -> int:
    return 2 * n


@worker.tool
def shout(text: str) -> str:
    return text.upper()


@worker.workflow
async def replayed(ctx: crane.Flow, number: int) -> Any:
    return await programs[number](ctx)


def run(program: Program) -> Any:
    ran.clear()
    programs.append(program)
    return replayed.run(len(programs) - 1)


def reply(request: Request) -> Reply:
    """Calls the first tool if there is one, and otherwise answers with the last message."""
    last = request.json["messages"][-1]
    if (tools := request.json.get("tools")) and last["role"] != "tool":
        return Reply(calls=[Call(tools[0]["function"]["name"], {"text": "hi"}, "c")])
    return Reply(last["content"])


@pytest.fixture(scope="module", autouse=True)
def server() -> Iterator[None]:
    with Model(reply) as model, crane.testing.server(worker, config=model.config(), replay=True):
        yield


def test_replay_runs_the_function_again_and_steps_once(caplog: pytest.LogCaptureFixture):
    @crane.step
    async def count(mark: str) -> None:
        ran[mark] += 1

    async def program(ctx: crane.Flow) -> None:
        ran["function"] += 1
        for _ in range(3):
            ctx.logger.warning("counting")
            await count(f"{ctx.uuid()} {ctx.now()} {ctx.random()}")

    with caplog.at_level(logging.WARNING, "crane.workflow"):
        run(program)
    assert ran.pop("function") == 4
    assert list(ran.values()) == [1, 1, 1]
    assert caplog.messages.count("counting") == 3


def test_replay_finds_arguments_that_differ():
    async def program(_: crane.Flow) -> int:
        ran["function"] += 1
        return await double(ran["function"])

    with pytest.raises(crane.CallFailed, match=r'(?s)recorded: double {"n": 1}.*new: +double {"n": 2}'):
        run(program)


def test_replay_ends_although_pure_calls_differ():
    async def program(_: crane.Flow) -> int:
        ran["function"] += 1
        return await double.options(pure=True)(ran["function"])

    assert run(program) == 4


def test_result_is_handed_over_only_when_the_function_is_idle():
    async def program(_: crane.Flow) -> object:
        order: list[int] = []

        async def branch(n: int, turns: int) -> None:
            await double(n)
            for _ in range(turns):
                await asyncio.gather(asyncio.sleep(0))
            order.append(n)

        await asyncio.gather(branch(1, 50), branch(2, 0))
        return order

    assert run(program) == [1, 2]


def test_asks_models():
    async def program(ctx: crane.Flow) -> object:
        stay = await ctx.llm("stay", prompt={"day": "2027-05-01", "rooms": [7]}, output=Stay)
        answer = await ctx.agent("loud", prompt="Shout.", tools=[shout.options(timeout=5)], budget={"model_calls": 2})
        return [await ctx.llm("text", prompt="${input} stays"), stay.rooms == {7}, "HI" in answer]

    assert run(program) == ["${input} stays", True, True]

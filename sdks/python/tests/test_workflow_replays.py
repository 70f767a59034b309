"""Workflows that the testing kit replays after each call, with a model that is a script."""

import asyncio
import json
import logging
import threading
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from datetime import date
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import pytest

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


class Model(BaseHTTPRequestHandler):
    """Calls its first tool if it has one, and otherwise answers with the last message."""

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        last = request["messages"][-1]
        delta: object = {"content": last["content"]}
        if request.get("tools") and last["role"] != "tool":
            function = {"name": request["tools"][0]["function"]["name"], "arguments": '{"text": "hi"}'}
            delta = {"tool_calls": [{"index": 0, "id": "c", "function": function}]}
        chunk = json.dumps({"choices": [{"index": 0, "delta": delta, "finish_reason": "stop"}]})
        self.wfile.write(f"HTTP/1.0 200 OK\r\ncontent-type: text/event-stream\r\n\r\ndata: {chunk}\n\n".encode())
        self.wfile.write(b"data: [DONE]\n\n")


@pytest.fixture(scope="module", autouse=True)
def server() -> Iterator[None]:
    with HTTPServer(("127.0.0.1", 0), Model) as model:
        threading.Thread(target=model.serve_forever, daemon=True).start()
        config = f'[models.m]\nwire = "openai"\nurl = "http://127.0.0.1:{model.server_port}/v1"\nmodel = "m"'
        with crane.testing.server(worker, config=config, replay=True):
            yield
        model.shutdown()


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

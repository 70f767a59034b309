"""Providers that break off or repeat ids, and tool calls that get no result."""

import asyncio
from collections.abc import Callable, Iterator
from importlib import import_module
from types import SimpleNamespace
from typing import Any

import httpx
import kit
import pytest
from kit.model import EVENT_STREAM

import crane

pytestmark = [pytest.mark.server_rule, pytest.mark.filterwarnings("ignore::crane.ReplayWarning")]

HALF = b'data: {"choices":[{"index":0,"delta":{"content":"Refund 42"}}]}\n\n'
ROUTES = ["chat/completions", "responses", "messages"]
worker, lab = crane.Worker(), SimpleNamespace()


@worker.workflow(thread={"key": "only"})
async def turn(ctx: crane.Flow) -> Any:
    return await lab.program(ctx)


@crane.step(idempotent=False)
async def pay(context: Any, order: int) -> int:
    return order


@pytest.fixture(scope="module", autouse=True)
def model() -> Iterator[kit.Model]:
    crane.instrument()
    with kit.Model(lambda _: "") as lab.model:
        config = lab.model.config() + lab.model.config("claude").replace("openai", "anthropic")
        with crane.testing.server(worker, config=config):
            yield lab.model


def run(program: Any, answer: Callable[[kit.Request], object]) -> tuple[object, int, list[str]]:
    """The result, the number of requests that the provider has got, and the kinds of the warnings."""
    lab.program, lab.model.answer = program, answer
    lab.model.requests.clear()
    result = (handle := turn.start()).result()
    return result, len(lab.model.requests), [one.kind for one in handle.get().warnings or ()]


def question(route: str, messages: list[Any], stream: bool) -> dict[str, Any]:
    listed = {"input" if route == "responses" else "messages": [{"role": "user", "content": "Pay"}, *messages]}
    return {"model": "claude" if route == "messages" else "m", "stream": stream, **listed}


async def ask(route: str, messages: list[Any], stream: bool = False) -> Any:
    async with httpx.AsyncClient(verify=False) as http:
        response = await http.post(f"{lab.model.url}/v1/{route}", json=question(route, messages, stream))
    return response.raise_for_status()


def exchange(route: str, id: str, result: str = "paid") -> list[Any]:
    """A call and its result, as a request has them."""
    called = {"name": "pay", "arguments": "{}"}
    if route == "responses":
        return [
            {"type": "function_call", "call_id": id, **called},
            {"type": "function_call_output", "call_id": id, "output": result},
        ]
    if route == "messages":
        return [
            {"role": "assistant", "content": [{"type": "tool_use", "id": id, "name": "pay", "input": {}}]},
            {"role": "user", "content": [{"type": "tool_result", "tool_use_id": id, "content": result}]},
        ]
    return [
        {"role": "assistant", "tool_calls": [{"id": id, "function": called}]},
        {"role": "tool", "tool_call_id": id, "content": result},
    ]


def replay_once(ctx: crane.Flow) -> None:
    if ctx.attempt == 1:
        raise crane.Transient("once more", retry_after=0.01)


def breaking(_: kit.Request) -> kit.Response:
    def body() -> Iterator[bytes]:
        yield HALF
        raise ConnectionError

    return kit.Response(200, body(), EVENT_STREAM | {"transfer-encoding": "chunked"})


@pytest.mark.parametrize("name", ["httpx", "requests", "aiohttp", "urllib3"])
def test_a_broken_stream_raises_what_it_does_without_crane(model: kit.Model, name: str) -> None:
    library, asked = import_module(name), question(ROUTES[0], [], True)

    async def program(ctx: crane.Flow | None) -> str:
        url = f"{crane.model_url('openai') if ctx and name == 'urllib3' else model.url + '/v1'}/{ROUTES[0]}"
        try:
            if name == "aiohttp":
                async with library.ClientSession() as session:
                    await (await session.post(url, json=asked)).read()
            else:
                await asyncio.to_thread(library.request, "POST", url, json=asked)
        except Exception as error:
            return type(error).__name__
        return "whole"

    model.answer = breaking
    assert (plain := asyncio.run(program(None))) != "whole"
    assert run(program, breaking) == (plain, 1, ["model_failed"])


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize(("second", "stream"), [("m", True), ("m", False), ("", True), (None, False)])
def test_invented_ids_neither_hold_nor_pay_again(route: str, second: Any, stream: bool) -> None:
    async def program(ctx: crane.Flow) -> None:
        messages: list[Any] = []
        for _ in range(2):
            await ask(route, messages, stream)
            # The results change places when they are sorted by their ids, and the long one is stored apart.
            invented = "az"[ctx.attempt - 1] + str(len(messages))
            await pay(SimpleNamespace(tool_call_id=invented), 1)
            one, other = exchange(route, "m"), exchange(route, invented, "paid " * 20_000)
            messages += [one[0], other[0], one[1], other[1]]
        await ask(route, messages, stream)
        replay_once(ctx)

    reply = kit.Reply(calls=[kit.Call("pay", id="m"), kit.Call("pay", id=second)])
    assert run(program, lambda _: reply) == (None, 3, [])


@pytest.mark.parametrize("differs", ["id", "result"])
def test_the_ids_of_the_provider_and_the_results_still_count(differs: str) -> None:
    async def program(ctx: crane.Flow) -> None:
        answers = [(await ask("messages", [])).json() for _ in range(2)]
        await pay(None, 1)
        given = exchange("messages", answers[ctx.attempt - 1]["content"][-1]["id"])
        await ask("messages", given if differs == "id" else exchange("messages", f"own{ctx.attempt}", str(ctx.attempt)))
        replay_once(ctx)

    assert run(program, lambda _: kit.Reply(calls=[kit.Call("pay")])) == (None, 4, ["paid_again"])


@pytest.mark.parametrize(
    ("state", "output", "warns"),
    [
        *[(exchange(route, "m")[:1], "ok", True) for route in ROUTES],
        *[(exchange(route, "m"), "", False) for route in ROUTES],
        ((exchange("messages", "m") * 2)[:3], "ok", True),
        ([{"toolCallId": "m", "toolName": "pay"}, {"approvalId": "a", "toolCallId": "m"}], "ok", True),
        ([], "", True),
        ([], {"structured": 1}, False),
        ({"last": "m"}, None, False),
    ],
)
def test_a_call_without_a_result_warns_where_it_does_harm(state: object, output: object, warns: bool) -> None:
    async def program(ctx: crane.Flow) -> object:
        await ask(ROUTES[0], [])
        ctx.set_state(state)
        return output

    assert run(program, lambda _: kit.Reply(calls=[kit.Call("pay", id="m")])) == (
        output,
        1,
        ["unanswered_call"] * warns,
    )


@pytest.mark.parametrize("event", [b"", b'data: {"error":{"message":"busy","type":"overloaded_error"}}\n\n'])
def test_a_replay_gets_a_broken_stream_as_the_first_attempt_did(event: bytes) -> None:
    seen: list[str] = []

    async def program(ctx: crane.Flow) -> None:
        try:
            seen.append((await ask(ROUTES[0], [], True)).text)
        except httpx.HTTPError as error:
            seen.append(type(error).__name__)
        await ask("messages", [])
        replay_once(ctx)

    def answer(request: kit.Request) -> object:
        if request.json["model"] == "claude":
            return "instead"
        return kit.Response(200, HALF + event, EVENT_STREAM) if event else breaking(request)

    assert run(program, answer) == (None, 2, [])
    assert seen[0] == seen[1] != "HTTPStatusError"

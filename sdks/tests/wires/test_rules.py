"""Conversations go on at a provider with the rules of today's models, and the fake provider has those rules."""

import datetime
import json
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest
from kit import Call, Model, Reply, Request, Usage, fetch, rules

import crane

EXAMPLES = json.loads(Path(rules.__file__).with_name("refused.json").read_text())
PATHS = {"anthropic": "messages", "openai": "chat/completions", "openai-responses": "responses"}
CLAUDE, GPT = "claude-sonnet-5-6", "gpt-6-luna"
STALE = "thinking behind a changed beginning"
PAGES = 8
pages: list[int] = []


@crane.step(pure=True)
def read_page(page: int) -> str:
    """Reads a page."""
    pages.append(page)
    return f"Page {page}: " + "a clause of the contract, " * 550


@crane.step(pure=True)
def look_up_order() -> str:
    """Finds the order."""
    return "on its way"


def reply(request: Request) -> Reply:
    """Calls the first tool: `read_page` for each page, and any other once."""
    body, usage = request.json, Usage(len(request.body) // 4, 9)
    tools = [tool.get("function", tool)["name"] for tool in body.get("tools", [])]
    results = request.body.count(b'"tool_result"') + request.body.count(b'"function_call_output"')
    if tools == ["read_page"] and results < PAGES:
        return Reply(calls=[Call("read_page", {"page": results + 1})], usage=usage)
    if tools and not results:
        return Reply(calls=[Call(tools[0])], usage=usage)
    return Reply("Done.", usage=usage)


@pytest.fixture
def model() -> Iterator[Model]:
    with Model(reply) as model:
        yield model


def entry(model: Model, wire: str, name: str) -> str:
    return f'[models.smart]\nwire = "{wire}"\nurl = "{model.url}/v1"\nmodel = "{name}"\n'


def thinking_blocks(model: Model) -> list[int]:
    return [request.body.count(b'"signature"') for request in model.requests]


def test_fake_refuses_example_of_each_rule(model: Model):
    for name, (wire, asked, members) in EXAMPLES["refused"].items():
        url = f"{model.url}/v1/{PATHS.get(wire, f'models/{asked}:generateContent')}"
        accepted = {"model": asked, **EXAMPLES["accepted"][wire]}
        statuses = [fetch(url, body).status for body in (accepted, accepted | members)]
        assert statuses == [200, 400], name
    assert model.broken_rules == list(EXAMPLES["refused"])


def test_fake_wants_its_own_signature_back(model: Model):
    def status(signed: dict[str, Any], key: str) -> int:
        result = {"role": "user", "parts": [{"functionResponse": {"name": "refund", "response": {}}}]}
        contents = [question, {"role": "model", "parts": [{"functionCall": {"name": "refund"}, **signed}]}, result]
        return fetch(url, {"contents": contents}, headers={"x-goog-api-key": key}).status

    url, question = f"{model.url}/v1/models/m:generateContent", {"role": "user", "parts": [{"text": "Refund it."}]}
    first = fetch(url, {"contents": [question], "tools": [{"name": "refund"}]}, headers={"x-goog-api-key": "a"})
    signed = {"thoughtSignature": json.loads(first.body)["candidates"][0]["content"]["parts"][0]["thoughtSignature"]}
    assert [status(signed, "a"), status(signed, "b"), status({}, "a")] == [200, 400, 400]
    assert model.broken_rules == ["a signature of another service", "a call without a signature"]


def test_thread_goes_on_after_its_instructions_change(model: Model):
    @crane.workflow(thread="customer")
    async def chat(ctx: crane.Flow, customer: str, day: str) -> str:
        return await ctx.agent("reply", instructions=f"Today is {day}.", prompt="Hello", continue_=ctx.thread)

    with crane.testing.server(config=entry(model, "anthropic", CLAUDE)):
        assert [chat.run("ada", day) for day in ("Monday", "Monday", "Friday", "Friday")] == ["Done."] * 4
    assert (model.broken_rules, thinking_blocks(model)) == ([STALE], [0, 1, 2, 0, 1])


def test_agent_goes_on_after_its_results_are_shortened(model: Model):
    pages.clear()

    @crane.workflow
    async def review(ctx: crane.Flow) -> str:
        return await ctx.agent("read", prompt="Review the contract.", tools=[read_page])

    with crane.testing.server(config=entry(model, "anthropic", CLAUDE) + "context = 20000\n"):
        assert review.run() == "Done."
    assert (pages, set(model.broken_rules)) == ([*range(1, PAGES + 1)], {STALE})


def test_replayed_loop_goes_on_with_new_time_in_its_prompt(model: Model):
    anthropic: Any = import_module("anthropic")
    refunds: list[str] = []

    @crane.step(idempotent=False)
    def refund() -> str:
        refunds.append("A-17")
        return "refunded"

    @crane.step
    def notify() -> None:
        pass

    @crane.workflow
    def dated_loop() -> str:
        client = anthropic.Anthropic(base_url=crane.model_url("anthropic"), api_key="placeholder", max_retries=0)
        asked: dict[str, Any] = {"model": CLAUDE, "max_tokens": 500, "tools": [{"name": "refund", "input_schema": {}}]}
        asked["system"] = f"It is {datetime.datetime.now(datetime.timezone.utc).isoformat()}."
        messages: list[Any] = [{"role": "user", "content": "Refund A-17."}]
        call = client.messages.create(**asked, messages=messages).content
        result = {"type": "tool_result", "tool_use_id": call[-1].id, "content": refund()}
        messages += [{"role": "assistant", "content": call}, {"role": "user", "content": [result]}]
        text = client.messages.create(**asked, messages=messages).content[-1].text
        notify()
        return text

    with crane.testing.server(config=entry(model, "anthropic", "*"), replay=True):
        assert (dated_loop.run(), refunds) == ("Done.", ["A-17"])
    # The replay behind `notify` asks nothing, since the record has the request as the client sent it.
    assert (model.broken_rules, thinking_blocks(model)) == ([STALE], [0, 1, 0])


def test_agent_moves_to_responses_for_its_tools(model: Model):
    @crane.workflow
    async def support(ctx: crane.Flow) -> list[str]:
        return [
            await ctx.agent("help", prompt="Where is it?", tools=[look_up_order]),
            await ctx.llm("greet", prompt="Hello"),
        ]

    with crane.testing.server(config=entry(model, "openai", GPT)):
        assert support.run() == ["Done.", "Done."]
    routes = [request.path.rpartition("/")[2] for request in model.requests]
    assert (routes[0], routes[-1], routes.count("responses")) == ("completions", "completions", 2)
    assert b'encrypted_content":' in [request for request in model.requests if "input" in request.json][-1].body

"""Agents and models whose answers are a script."""

import json
import threading
from collections.abc import Iterator
from typing import Any

import pytest
from kit import Call, Reply, Request, eventually

from twins.remote import api, app, ctx, native
from twins.sdk import Sdk

pytestmark = pytest.mark.short_with(way=["replayed"])


def test_client_follows_agent_when_approved_and_given_more_budget(sdk: Sdk):
    def pieces() -> Iterator[str]:
        yield "😀 "
        has_arrived.wait()
        yield "done"

    def reply(request: Request) -> Reply:
        has_result = request.json["messages"][-1]["role"] == "tool"
        return Reply(pieces()) if has_result else Reply(calls=[Call("echo", {"n": 1}, "c")])

    def on_text(delta: Any) -> None:
        deltas.append((delta["from"], delta.text))
        has_arrived.set()

    client, has_arrived, deltas = sdk.client, threading.Event(), list[tuple[int, str]]()
    sdk.model.answer = reply
    input = {"model": "m", "prompt": "Echo.", "tools": [{"name": "echo", "approve": "always"}]}
    run = client.submit(plan={"budget": {"model_calls": 1}, "steps": [{"id": "a", "tool": "agent", "input": input}]})
    client.approve(run, sdk.server.question(run).step, input={"n": 2})
    assert client.wait(run).status == "failed"
    client.retry(run, budget={"model_calls": 1})
    assert "step_delta" not in [event.type for event in client.events(run, on_text=on_text)]
    assert eventually(lambda: deltas[1:] and deltas) == [(0, "😀 "), (2, "done")]
    _, call, result, answer = client.messages(run, "a")
    assert (result.call_id, answer.text) == (call.calls[0].id, "😀 done") and '{"n":2}' in result.text


def test_client_returns_plan_that_can_be_submitted(sdk: Sdk):
    assert sdk.client.submit(plan=sdk.client.plan("calculate 2 + 3"), wait="60s").result == 5


def test_person_and_model_get_a_file(sdk: Sdk):
    sdk.let_model_say("a scan")
    content = native(r"b'\x89PNG\r\n\x1a\n'", r"Buffer.from('\x89PNG\r\n\x1a\n', 'latin1')")
    scan = sdk.client.upload(content, name="scan.png")
    read = ctx.llm("read", prompt="What is it?", files=[scan], temperature=0, reasoning="low")
    wait = sdk.server.question(run := sdk.start(ctx.approve("Read it?", files=[scan]), read))
    shown = json.loads(wait.text.removeprefix("Read it? "))
    assert shown == {"$file": {"id": sdk.evaluate(scan.id), "name": "scan.png", "type": "image/png", "bytes": 8}}
    sdk.client.approve(wait, wait.step)
    assert run.result() == "a scan"
    sent = sdk.model.requests[-1].json
    assert (sent["temperature"], sent["reasoning_effort"]) == (0, "low") and "data:image/png" in json.dumps(sent)


def test_tool_gets_fixed_arguments_and_labels(sdk: Sdk):
    terms = {"approve": "never", "approve_timeout": native("60", "60_000")}
    tools = [app.for_agent(app.orders, input={"customer": "${input.user}"}, **terms)]
    plan = {"steps": [api.agent_step("chat", prompt="{}", tools=tools)]}
    run = sdk.client.wait(sdk.client.submit(plan=plan, input={"user": "ada"}, labels={"region": "eu"}))
    assert "orders of ada in eu" in run.result.text
    assert "customer" not in json.dumps(sdk.model.requests[-1].json["tools"])

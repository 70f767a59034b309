"""The client with an agent, whose model is a script."""

import threading
from collections.abc import Iterator

import pytest
from kit import Call, Model, Reply, Request

import crane
from crane._client.text import fresh
from crane.sync import Client

TEXT_ARRIVED = threading.Event()


def pieces() -> Iterator[str]:
    yield "😀 "
    TEXT_ARRIVED.wait(60)
    yield "done"


def reply(request: Request) -> Reply:
    has_result = request.json["messages"][-1]["role"] == "tool"
    return Reply(pieces()) if has_result else Reply(calls=[Call("echo", {"n": 1}, "c")])


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with Model(reply) as model, crane.testing.server(config=model.config()) as server, server.client() as client:
        yield client


def test_follows_agent_when_approved_and_given_more_budget(client: Client):
    input = {"model": "m", "prompt": "Echo.", "tools": [{"name": "echo", "approve": "always"}]}
    run = client.submit({"budget": {"model_calls": 1}, "steps": [{"id": "a", "tool": "agent", "input": input}]})
    asked = next(event for event in client.events(run) if event.type == "step_waiting")
    client.approve(run, asked.step or "", input={"n": 2})
    assert client.wait(run).status == "failed"
    client.retry(run, budget={"model_calls": 1})
    deltas: list[crane.Delta] = []
    list(client.events(run, on_text=lambda delta: (deltas.append(delta), TEXT_ARRIVED.set())))
    assert [(delta.from_, delta.text) for delta in deltas] == [(0, "😀 "), (2, "done")]
    _, call, result, answer = client.messages(run, "a")
    assert (result.call_id, answer.text) == (call.calls[0].id, "😀 done")
    assert '{"n":2}' in (result.text or "")


def test_returns_plan_that_can_be_submitted(client: Client):
    assert client.submit(client.plan("calculate 2 + 3"), wait=60).result == 5


def test_drops_known_text_when_reconnected():
    delta = crane.Delta.model_validate({"step": "a", "attempt": 1, "from": 0, "text": "😀ab"})
    assert fresh(delta, {"a": 2})
    assert (delta.from_, delta.text) == (2, "b")

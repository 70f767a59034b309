"""The client with an agent, whose model is a script."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

import crane
from crane._text import fresh
from crane.sync import Client

TEXT_ARRIVED = threading.Event()


class Model(BaseHTTPRequestHandler):
    def do_POST(self):
        last = json.loads(self.rfile.read(int(self.headers["content-length"])))["messages"][-1]
        self.wfile.write(b"HTTP/1.0 200 OK\r\ncontent-type: text/event-stream\r\n\r\n")
        if last["role"] == "tool":
            self.send({"content": "😀 "})
            TEXT_ARRIVED.wait(60)
            self.send({"content": "done"}, "stop")
        else:
            call = {"index": 0, "id": "c", "function": {"name": "echo", "arguments": '{"n": 1}'}}
            self.send({"tool_calls": [call]}, "tool_calls")
        self.wfile.write(b"data: [DONE]\n\n")

    def send(self, delta: object, end: str | None = None):
        chunk = {"choices": [{"index": 0, "delta": delta, "finish_reason": end}]}
        self.wfile.write(f"data: {json.dumps(chunk)}\n\n".encode())


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with HTTPServer(("127.0.0.1", 0), Model) as model:
        threading.Thread(target=model.serve_forever, daemon=True).start()
        config = f'[models.m]\nwire = "openai"\nurl = "http://127.0.0.1:{model.server_port}/v1"\nmodel = "m"'
        with crane.testing.server(config=config) as server, server.client() as client:
            yield client
        model.shutdown()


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

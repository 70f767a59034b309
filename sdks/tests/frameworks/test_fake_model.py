"""The examples' fake model streams so that OpenAI's client can put its answers together, also through the proxy."""

import re
import subprocess
import sys
from collections.abc import Iterator
from importlib import import_module
from typing import Any

import pytest

import crane
from harness import SDKS

ANSWER = "Result: refunded it"


@pytest.fixture
def url() -> Iterator[str]:
    command = [sys.executable, SDKS.parent / "examples/frameworks/fake_model.py", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as model:
        assert model.stdout
        yield re.findall(r"http://\S+", model.stdout.readline())[0]
        model.kill()


def chat(client: Any, turn: int) -> tuple[list[str], str]:
    messages = [{"role": "user", "content": "Hi"}, *[{"role": "tool", "content": "refunded it"}] * turn]
    with client.chat.completions.stream(model="fake", messages=messages) as stream:
        pieces = [event.delta for event in stream if event.type == "content.delta"]
        message = stream.get_final_completion().choices[0].message
    return pieces, message.content or message.tool_calls[0].function.name


def respond(client: Any, turn: int) -> tuple[list[str], str]:
    items = [{"role": "user", "content": "Hi"}, *[{"type": "function_call_output", "output": "refunded it"}] * turn]
    with client.responses.stream(model="fake", input=items) as stream:
        pieces = [event.delta for event in stream if event.type == "response.output_text.delta"]
        response = stream.get_final_response()
    return pieces, response.output_text or response.output[0].name


def test_streams_calls_and_text_on_both_wires(url: str, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("OPENAI_API_KEY", "fake")
    monkeypatch.setenv("OPENAI_BASE_URL", url)
    openai, worker = import_module("openai"), crane.Worker()

    def talk(base_url: str) -> list[tuple[list[str], str]]:
        with openai.OpenAI(base_url=base_url) as client:
            return [wire(client, turn) for wire in (chat, respond) for turn in (0, 2)]

    @worker.workflow(quiet=["unrecorded_tools"])
    def proxied() -> list[tuple[list[str], str]]:
        return talk(crane.model_url("openai"))

    expected: list[tuple[list[str], str]] = [([], "get_order"), (["Result:", " refunded", " it"], ANSWER)] * 2
    assert talk(url) == expected
    with crane.testing.server(worker):
        assert proxied.run() == expected

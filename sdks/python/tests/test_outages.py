"""The option `outage` reaches every kind of run of a workflow, and `ctx.llm` waits as long as it says."""

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import httpx
import kit
import pytest
from kit.model import refusal

import crane

pytestmark = pytest.mark.server_rule

FAILURES = 4
"""One more than the attempts that a call has without the option."""


@pytest.fixture
def model() -> Iterator[kit.Model]:
    """It answers after its failures."""
    with kit.Model(lambda _: refusal(500) if len(model.requests) <= FAILURES else "back") as model:
        yield model


async def ask(ctx: crane.Flow, chat: str = "") -> str:
    return await ctx.llm("ask", prompt="Are you there?", retry={"max_attempts": 3, "initial": "1ms"})


def result_after_pauses(server: crane.testing.Server, model: kit.Model, handle: Any) -> Any:
    """Ends the pauses between the attempts of all runs, until the model has answered or the run has ended."""

    def is_over() -> bool:
        with server.client() as client:
            for run in client.list():
                with suppress(crane.ApiError):
                    client.skip_timer(run.run_id)
        return len(model.requests) > FAILURES or handle.get().status in ("completed", "failed")

    kit.eventually(is_over)
    return handle.result()


@pytest.mark.parametrize("kind", ["run", "turn", "called", "calling", "child"])
def test_llm_waits_out_outage(model: kit.Model, kind: str):
    worker = crane.Worker()
    patient = worker.workflow(ask, name="patient", outage="15m")
    hasty = worker.workflow(ask, name="hasty")

    async def call_patient() -> str:
        return await patient()

    async def call_hasty() -> str:
        return await hasty()

    async def start_patient() -> str:
        return await patient.options(child=True)()

    flow: Any = {
        "run": patient,
        "turn": worker.workflow(ask, name="turn", outage="15m", thread="chat"),
        "called": worker.workflow(call_patient),
        "calling": worker.workflow(call_hasty, outage="15m"),
        "child": worker.workflow(start_patient),
    }[kind]
    with crane.testing.server(worker, config=model.config()) as server:
        assert result_after_pauses(server, model, flow.start("a") if kind == "turn" else flow.start()) == "back"


def test_llm_gives_up_without_the_option(model: kit.Model):
    worker = crane.Worker()
    hasty = worker.workflow(ask)
    with crane.testing.server(worker, config=model.config()) as server, pytest.raises(crane.CallFailed, match="500"):
        result_after_pauses(server, model, hasty.start())


def test_open_breaker_does_not_keep_a_program_from_its_fallback():
    worker = crane.Worker()

    @worker.workflow
    def fall_back() -> list[str]:
        errors: list[str] = []
        for name in ("first", "second"):
            request = {"model": name, "messages": [{"role": "user", "content": "Hello"}]}
            response = httpx.post(f"{crane.model_url('openai')}/chat/completions", json=request, timeout=60)
            errors += [f"{response.status_code} {response.text}"] if response.is_error else []
        return errors

    with (
        kit.Model(lambda request: refusal(500) if request.json["model"] == "first" else "instead") as model,
        crane.testing.server(worker, config=model.config("first") + model.config("second")),
    ):
        # Ten failures open the breaker. A request that waits for it gets the provider's error or a 503 in the end.
        runs = (fall_back.start().result(timeout=60) for _ in range(13))
        assert any(error.startswith("502") and "breaker" in error for (error,) in runs)


def test_command_line_shows_the_option():
    worker = crane.Worker()
    worker.workflow(ask, outage="15m")
    with crane.testing.server(worker) as server:

        def tools(*words: str) -> str:
            return subprocess.check_output([kit.program(), "tools", *words, "--server", server.url], text=True)

        assert "\noutage       15m\n" in tools("show", "ask")
        assert json.loads(tools("show", "ask", "-o", "json"))["outage"] == "15m"
        assert [tool["name"] for tool in json.loads(tools("list", "-o", "json")) if "outage" in tool] == ["ask"]


@pytest.mark.older
def test_earlier_node_does_not_drop_the_option(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("CRANE_BIN", os.environ["CRANE_168B84C5_BIN"])
    worker = crane.Worker()
    worker.workflow(ask, outage="15m")
    with pytest.raises(crane.ApiError, match="too old for the option outage"), crane.testing.server(worker):
        pass

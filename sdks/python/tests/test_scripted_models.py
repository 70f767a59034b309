"""`server.model`. sdks/tests/frameworks/test_scripted_models.py has the providers' clients and the frameworks."""

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
import kit
import pytest
import requests
from pydantic import BaseModel

import crane
from crane._model_proxy import routing
from crane.testing import Billed, ModelMessage, ModelRequest, ProviderError, Server, ToolCall

worker = crane.Worker()
programs: list[Callable[[crane.sync.Flow], object]] = []


class Triage(BaseModel):
    team: str


@dataclass
class Sorted:
    team: str


@crane.step(idempotent=False)
def refund(order: str) -> str:
    """Pays an order back."""
    return f"refunded {order}"


@crane.step
def find(order: str) -> str:
    """Finds an order."""
    return f"found {order}"


@crane.step
def post(library: str, url: str) -> str:
    return chat(url, library)


@worker.tool(name="orders.count")
def count() -> int:
    return 3


@worker.workflow
def flow(ctx: crane.sync.Flow, number: int) -> Any:
    return programs[number](ctx)


def start(program: Callable[[crane.sync.Flow], object], **options: Any) -> crane.sync.RunHandle[Any]:
    programs.append(program)
    return flow.options(**options).start(len(programs) - 1)


def ask(prompt: str = "Hello?", **options: Any) -> Any:
    return start(lambda ctx: ctx.llm("ask", prompt=prompt, **options)).result()


def chat(url: str, library: str = "httpx") -> str:
    send: Any = {"httpx": httpx.post, "requests": requests.post}[library]
    response = send(url, json={"model": "any", "messages": [{"role": "user", "content": "Hello?"}]})
    return response.json()["choices"][0]["message"]["content"]


@pytest.fixture(scope="module")
def real() -> Iterator[kit.Model]:
    """Stands for the provider that the developer pays."""
    with kit.Model(lambda _: "paid for") as provider:
        yield provider


@pytest.fixture(scope="module")
def server(real: kit.Model) -> Iterator[Server]:
    with crane.testing.server(worker, replay=True) as server:
        yield server
    assert real.requests == []


@pytest.fixture
def instrumented(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(routing, "_is_routing", True)


@pytest.mark.interpreter
def test_agent_gets_each_answer_once_and_the_test_reads_the_requests(server: Server):
    calls = [ToolCall("find", order="A-17"), ToolCall("refund", order="A-17"), ToolCall("orders.count")]
    model = server.model(["Let me see.", *calls], "Done.", "Bye.")

    def program(ctx: crane.sync.Flow) -> list[str]:
        said = ctx.agent("reply", instructions="Be kind.", prompt="Refund A-17.", tools=[find, refund, count])
        return [said, ctx.llm("close", prompt="Say bye.", model="größer als secret://X")]

    server.approve(run := start(program))
    assert run.result() == ["Done.", "Bye."]
    first, second, third = model.requests
    assert (first.model, first.instructions, first.prompt) == ("scripted", "Be kind.", "Refund A-17.")
    assert (first.run_id, first.step, first.body["stream"]) == (run.run_id, "flow.reply.1.1", True)
    assert sorted(first.tools) == ["find", "orders__count", "refund"]
    assert second.messages[1] == ModelMessage("assistant", "Let me see.", [*calls[:2], ToolCall("orders__count")])
    assert [(one.role, one.text) for one in second.messages[2:]] == [
        ("tool", "found A-17"),
        ("tool", "refunded A-17"),
        ("tool", "3"),
    ]
    assert third.model == "größer als secret://X"


@pytest.mark.interpreter
def test_values_are_structured_output(server: Server):
    server.model({"team": "a"}, Triage(team="b"), Sorted("c"), [1, 2], {"wrong": 1}, '{"team": "d"}')
    assert [ask(output=Triage)["team"] for _ in range(3)] == ["a", "b", "c"]
    assert (ask(output=list[int]), ask(output=Triage)) == ([1, 2], {"team": "d"})


def test_plan_may_name_any_model(server: Server):
    server.model(lambda request: request.model)
    with server.client() as client:
        run = client.submit(plan={"steps": [crane.llm_step("a", model="smart", prompt="Hello?")]}, wait="60s")
    assert run.result == {"text": "smart"}


def test_only_the_last_function_answers_several_requests(server: Server):
    async def loud(request: ModelRequest) -> str:
        return request.prompt.upper()

    server.model(loud, "fixed", lambda request: request.prompt * 2)
    assert [ask(prompt=prompt) for prompt in "abcd"] == ["A", "fixed", "cc", "dd"]


@pytest.mark.parametrize("status", [402, 429, 529])
def test_error_leads_to_the_next_model(server: Server, status: int):
    model = server.model(ProviderError(status), "from the second")
    assert ask(model=["first", "second"]) == "from the second"
    assert [one.model for one in model.requests] == ["first", "second"]


def test_outage_does_not_hold_the_next_script(server: Server):
    def down(_: ModelRequest) -> str:
        raise ProviderError(503, "down for repairs")

    model = server.model(down)
    with pytest.raises(crane.CallFailed, match="HTTP 503.*down for repairs"):
        ask(retry={"max_attempts": 25, "initial": "1ms", "max": "1ms"})
    assert len(model.requests) == 25
    server.model("up")
    assert ask() == "up"


def test_budget_in_dollars_counts_a_dollar_for_a_million_tokens(server: Server):
    call = Billed(ToolCall("find", order="A"), input_tokens=1_000, output_tokens=400)
    server.model(call, Billed("Done, at last.", input_tokens=96))
    run = start(lambda ctx: ctx.agent("reply", model="smart", prompt="Find A.", tools=[find]), budget={"usd": 1})
    assert run.result() == "Done, at last."
    assert (spent := run.get().spent) and (spent.tokens, spent.usd) == (1_500, 0.0015)


def test_end_of_the_script_fails_the_test_even_if_the_program_goes_on(server: Server):
    def program(ctx: crane.sync.Flow) -> None:
        ctx.llm("greet", prompt="Hello?")
        with suppress(crane.CallFailed):
            ctx.llm("more", prompt="A rate limit?", model="smart")

    server.model("only one")
    run = start(program)
    with pytest.raises(AssertionError) as raised:
        run.result()
    assert str(raised.value) == (
        f"server.model has 1 answer, and none is left for the request of step flow.more.1 in run {run.run_id} "
        'to the model "smart", which ends with the user message "A rate limit?"'
    )


MISFITS: list[tuple[Callable[[ModelRequest], object] | ToolCall, type[BaseException], str]] = [
    (lambda _: 1 / 0, ZeroDivisionError, "division by zero"),
    (lambda _: pytest.fail("not this prompt"), pytest.fail.Exception, "not this prompt"),
    (lambda _: None, TypeError, "invalid answer None of the function of server.model to the request of step"),
    (ToolCall("refnud"), AssertionError, 'cannot call "refnud" in the request of step .*; it offers refund'),
]


@pytest.mark.parametrize(("answer", "error", "message"), MISFITS)
def test_wait_for_a_question_raises_the_failure(server: Server, answer: Any, error: type[Exception], message: str):
    server.model(answer)
    with pytest.raises(error, match=message):
        server.approve(start(lambda ctx: ctx.agent("reply", prompt="Refund.", tools=[refund])))


@pytest.mark.parametrize(
    ("write", "message"),
    [
        (lambda: [None], "invalid answer None at place 2 of server.model; use a text"),
        (lambda: [[ToolCall("a"), 1]], "invalid answer .* at place 2"),
        (lambda: [object()], "at place 2 of server.model: .*unknown type"),
        (lambda: [Triage], "invalid answer <class"),
        (lambda: [Billed(ProviderError())], "invalid answer"),
        (lambda: [ToolCall(refund)], "invalid tool .* pass its name"),  # pyright: ignore[reportArgumentType]
        (lambda: [ProviderError(200)], "invalid status 200"),
        (lambda: [Billed("a", output_tokens=0)], "invalid output_tokens 0"),
    ],
)
def test_invalid_answer_is_refused_at_once(server: Server, write: Callable[[], list[object]], message: str):
    with pytest.raises((TypeError, ValueError), match=message):
        server.model("fine", *write())


@pytest.mark.usefixtures("instrumented")
@pytest.mark.parametrize("is_proxied", [False, True])
def test_request_that_a_crash_has_cut_off_gets_its_answer_again(server: Server, real: kit.Model, is_proxied: bool):
    is_asked, is_back = threading.Event(), threading.Event()

    def slowly(_: ModelRequest) -> str:
        is_asked.set()
        is_back.wait()
        return "first"

    def program(ctx: crane.sync.Flow) -> list[str]:
        url = f"{real.url}/v1/chat/completions"
        return [chat(url) if is_proxied else ctx.llm("ask", prompt="Hello?") for _ in range(2)]

    model = server.model(slowly, "second")
    run = start(program)
    is_asked.wait()
    server.kill()
    is_back.set()
    server.start()
    assert (run.result(), len(model.requests)) == (["first", "second"], 2)


@pytest.mark.usefixtures("instrumented")
@pytest.mark.parametrize("path", ["/api/chat", "/v1beta/interactions"])
def test_request_that_the_proxy_does_not_serve_is_stopped(server: Server, real: kit.Model, path: str):
    server.model("unused")
    with pytest.raises(AssertionError, match=rf"request to 127.0.0.1:\d+{path}.*does not serve such a request"):
        start(lambda _: post("httpx", real.url + path)).result()


@pytest.mark.parametrize("library", ["httpx", "requests"])
def test_request_without_instrument_is_stopped(
    server: Server, real: kit.Model, library: str, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(routing, "_is_routing", False)
    server.model("unused")
    with pytest.raises(AssertionError, match=r"has not let it pass; call crane.instrument\(\)"):
        start(lambda _: post(library, f"{real.url}/v1/chat/completions")).result()


def test_settings_and_keys_of_the_developer_count_only_until_the_first_script(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
):
    with kit.Model(lambda _: "paid for") as real:
        monkeypatch.setenv("OPENAI_API_KEY", key := "sk-of-the-developer")
        monkeypatch.setenv("OPENAI_BASE_URL", f"{real.url}/v1")
        monkeypatch.delenv("ANTHROPIC_API_KEY", raising=False)
        more = 'key = "secret://KEY"'
        config = real.config("smart", price=(2, 0), more=more) + 'secrets.KEY.env = "OPENAI_API_KEY"'
        plan: Any = {"steps": [crane.llm_step("a", prompt="Hello?")]}
        with pytest.raises(AssertionError, match="has 1 answer, and none is left"):  # noqa: PT012, SIM117
            with crane.testing.server(worker, config=config) as server, server.client() as client:
                assert client.submit(plan=plan, wait="60s").result == {"text": "paid for"}
                model = server.model(Billed("scripted", input_tokens=1_000))
                assert os.environ["OPENAI_API_KEY"] == os.environ["ANTHROPIC_API_KEY"] == "crane-adds-the-key"
                run = client.submit(plan=plan, wait="60s")
                assert (run.result, run.spent and run.spent.usd) == ({"text": "scripted"}, 0.002)
                assert model.requests[0].model == "smart"
                # Nobody waits for this run in a way that raises, so the end of the block does.
                assert client.submit(plan=plan, wait="60s").status == "failed"
        assert len(real.requests) == 1 and "cannot reach" not in caplog.text
    assert (os.environ["OPENAI_API_KEY"], os.environ.get("ANTHROPIC_API_KEY")) == (key, None)


def test_program_that_lacks_the_setting_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    # Only a node with the kit's token knows the setting, so one without it refuses it as an earlier release does.
    program = tmp_path / "crane"
    program.write_text(f'#!/bin/sh\nunset _CRANE_KIT_TOKEN\nexec "{crane.testing.binary()}" "$@"\n')
    program.chmod(0o755)
    monkeypatch.setenv("CRANE_BIN", str(program))
    with crane.testing.server(worker) as server, pytest.raises(crane.Error, match="too old for server.model"):
        server.model("unused")

"""Errors, progress, large values and tokens."""

import re
import subprocess

import pytest

import crane
from harness import Harness


def test_retries_only_when_error_is_transient(system: Harness):
    system.worker()
    cases = [
        ("permanent", 1, "never again"),
        ("output", 1, "invalid output"),
        ("transient", 2, "later"),
        ("other", 2, "Error: surprise"),
    ]
    for how, attempts, message in cases:
        run = system.client.wait(system.submit("misbehave", {"how": how}, retry={"max_attempts": 2, "initial": "1ms"}))
        assert message in str(run.error)
        assert run.execution_log[0].attempts == attempts


@pytest.mark.interpreter
def test_reports_unknown_outcome_when_tool_got_no_answer(system: Harness):
    system.worker()
    for how in ("unknown", "timeout", "reset"):
        assert system.error_kind(system.submit("pay", {"how": how})) == "outcome_unknown"
    assert system.error_kind(system.submit("pay", {"how": "refused"})) == "transient"
    retry = {"max_attempts": 2, "initial": "1ms"}
    for how, attempts in [("unknown", 1), ("timeout", 2)]:
        run = system.client.wait(system.submit("pay", {"how": how}, delivery="at_least_once", retry=retry))
        assert run.execution_log[0].attempts == attempts


def test_keeps_serving_when_server_refuses_a_result(system: Harness):
    system.worker()
    run = system.client.wait(system.submit("misbehave", {"how": "deep"}))
    assert (run.status, run.execution_log[0].attempts) == ("failed", 1)
    assert system.result(system.submit("repeat", {"text": "x"})) == "x"


def test_shows_progress_when_run_is_followed(system: Harness):
    worker = system.worker()
    seen: list[crane.Progress] = []

    def on_progress(progress: crane.Progress) -> None:
        if progress.data == {"doing": "holding"}:
            seen.append(progress)
            worker.open_gate()

    list(system.client.events(system.submit("hold"), on_progress=on_progress))
    assert (seen[0].step, seen[0].attempt) == ("a", 1)


def test_keeps_requests_small_when_values_are_large(system: Harness):
    proxy = system.proxy()
    system.worker(url=proxy.url)
    steps = [{"id": f"s{n}", "tool": "repeat", "input": {"text": "ü", "times": 200_000}} for n in range(6)]
    assert system.result(system.client.submit(steps)) == "ü" * 200_000
    assert system.result(system.submit("repeat", {"text": "ü" * 300_000})) == "ü" * 300_000
    assert 400_000 < max(exchange.size for exchange in proxy.exchanges) < 1_000_000
    assert any("input" not in task for exchange in proxy.exchanges for task in exchange.response.get("tasks", []))


@pytest.mark.server_rule
@pytest.mark.only_in("python")
def test_returns_whole_value_when_it_is_a_payload(system: Harness):
    system.worker()
    make = {"id": "make", "tool": "repeat", "input": {"text": "x", "times": 5_000_000}}
    run = system.client.submit([make, {"id": "copy", "tool": "repeat", "input": {"text": "${steps.make.output}"}}])
    assert len(system.result(run)) == 5_000_000
    assert system.client.get(run).result["$payload"]["bytes"] >= 5_000_000
    assert len(system.client.output(run, "make")) == len(system.client.input(run, "copy")["text"]) == 5_000_000


@pytest.mark.only_in("typescript")
def test_refuses_plan_when_tool_is_not_declared(system: Harness):
    with pytest.raises(crane.ApiError, match="repeat"):
        system.submit("repeat", {"text": "x"})
    system.worker().expect_nothing_more()
    run = system.submit("repeat", {"text": "x"})
    system.worker()
    assert system.result(run) == "x"


def test_serves_only_when_token_is_valid(system: Harness):
    tokens: dict[str, str] = {}
    with (system.server.directory / "crane.toml").open("w") as config:
        for role in ("work", "submit"):
            made = subprocess.check_output(
                [crane.testing.binary(), "config", "token"], stderr=subprocess.STDOUT, text=True
            )
            tokens[role], digest = re.findall(r"crane_\w{20,}", made)[0], re.findall(r"blake3:\w+", made)[0]
            config.write(f'[api.tokens.{role}]\nhash = "{digest}"\nrole = "{role}"\n')
    system.server.kill()
    system.server.start()
    refused = system.spawn(token="wrong")
    refused.expect_log("401 unauthorized")
    assert refused.wait() == 1
    system.worker(token=tokens["work"])
    system.client = system.stack.enter_context(crane.sync.Client(token=tokens["submit"]))
    assert system.result(system.submit("repeat", {"text": "x"})) == "x"

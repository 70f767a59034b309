"""`crane rehearse` says what new code would do to open runs, and does nothing itself."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import crane
from workflows.generator import Generator
from workflows.programs import GO, call, gather, model, step, value, wait, workflow
from workflows.provider import Provider
from workflows.sites import Site, ask, command, until
from workflows.test_random import SEED, send_signals
from workflows.test_replay_workers import effects

PROGRAMS = int(os.environ.get("CRANE_WORKFLOW_PROGRAMS", 40))


@pytest.fixture
def alone(language: str, tmp_path: Path, provider: Provider) -> Iterator[Site]:
    """A node without other open runs."""
    server = crane.testing.Server(tmp_path / "node")
    server.directory.mkdir(exist_ok=True)
    (server.directory / "crane.toml").write_text(provider.config())
    server.start()
    site = Site(language, tmp_path, server)
    yield site
    site.close()
    server.kill()


def rehearse(site: Site, *options: str, app: str = "interpreter", code: int = 1, **more: Any) -> str:
    """Returns what the command prints."""
    settings = {"flow": "replayed", "ready": "ready", "lease": 300, "slots": 64, "workflow_slots": 1000, **more}
    work = [*command(site.language, app), json.dumps(settings)]
    words = [crane.testing.binary(), "rehearse", "--server", site.server.url, *options, "--", *work]
    ended = subprocess.run(words, cwd=site.folder, capture_output=True, text=True, check=False)
    assert ended.returncode == code, ended.stdout + ended.stderr
    return ended.stdout


def verdicts(printed: str) -> dict[str, dict[str, Any]]:
    return {case["source"]: case for case in json.loads(printed)["cases"]}


@pytest.mark.only_in("typescript")
def test_tells_what_deployment_then_does_and_has_no_effect(alone: Site, provider: Provider):
    charge, asked = call("charge", "{uuid}"), model("llm", "old")
    edits = {
        "continues": ([asked, charge, value("{now}"), GO], [asked, charge, value("{now}"), GO, call("mail")]),
        "would_be_held": ([call("charge"), GO], [call("charge", "b"), GO]),
        "pays_again": ([asked, GO], [model("llm", "new"), GO]),
        "repeats_a_step": ([call("look"), GO], [call("look", "b"), GO]),
        "asks_again": ([gather(wait("approve", "Pay?"), GO)], [gather(wait("approve", "Pay now?"), GO)]),
        "cannot_tell": ([call("charge"), GO], [call("look"), call("charge"), GO]),
    }
    cases = {verdict: alone.start(*old, flow="replayed") for verdict, (old, _) in edits.items()}
    for verdict, case in cases.items():
        case.suspended()
        case.deploy(*edits[verdict][1])

    def traces() -> object:
        return [case.summary()["seq"] for case in cases.values()], effects(alone), len(provider.prompts)

    before = traces()
    found = verdicts(rehearse(alone, "--json"))
    assert {verdict: found[case.id]["verdict"] for verdict, case in cases.items()} == {one: one for one in edits}
    assert traces() == before
    held = found[cases["would_be_held"].id]
    assert [one["target"] for one in (held["call"], *held["recorded"])] == ["charge", "charge"]
    assert len(alone.api("GET", "/runs")) == len(cases), "lists leave a rehearsal and its replays out"

    # The deployment, which is also the control.
    for case in cases.values():
        case.signal("go")
    assert cases["would_be_held"].held()["call"]["input"] == held["call"]["input"]
    cases["asks_again"].expect("approval.2", "waiting")
    for verdict in ("continues", "pays_again", "repeats_a_step"):
        cases[verdict].result()
    assert (cases["repeats_a_step"].effects(), provider.prompts[-1]) == (["look:a", "look:b"], "new")
    assert len(cases["continues"].effects()) == 2

    # A replay holds the values of its source, and the report does not.
    alone.api("DELETE", cases["would_be_held"].path)
    cases["would_be_held"].end("cancelled")
    erase = [crane.testing.binary(), "runs", "erase", held["source"], "--server", alone.server.url]
    subprocess.run(erase, check=True, capture_output=True)
    until(lambda: ask(alone.server.url, "GET", f"/runs/{held['replay']}")[0] == 404)


@pytest.mark.only_in("python")
def test_follows_children_inner_workflows_and_declared_steps(alone: Site):
    inside = [call("mail"), wait("signal", "never")]
    parts = [workflow(*inside, child=True), workflow(*inside), step(*inside, replay="enter")]
    case = alone.start(gather(*parts), flow="replayed", labels={"team": "red"})
    until(lambda: effects(alone) == 3)
    printed = rehearse(alone, "--run", case.id, code=0)
    assert printed.endswith("passed: 2 of 2 open runs would continue\n")
    assert effects(alone) == 3


@pytest.mark.only_in("python")
def test_names_field_that_new_code_requires_and_answers_model_from_record(alone: Site, provider: Provider):
    alone.spawn("main", app="rehearsed", edit="")
    case = alone.submit("main", {"text": "hi"})
    case.expect("approval.1", "waiting")
    asked = len(provider.prompts)

    def found(edit: str, code: int) -> dict[str, Any]:
        os.environ["CRANE_CODE_VERSION"] = edit
        try:
            return verdicts(rehearse(alone, "--json", app="rehearsed", flow="main", edit=edit, code=code))[case.id]
        finally:
            del os.environ["CRANE_CODE_VERSION"]

    assert found("instructions", 0)["verdict"] == "continues"
    assert found("message", 1)["verdict"] == "pays_again"
    assert found("name", 1)["verdict"] == "repeats_a_step"
    unfit = found("input", 1)
    assert unfit["verdict"] == "cannot_start" and "amount is required" in unfit["reason"]
    assert (len(provider.prompts), effects(alone)) == (asked, 1)


@pytest.mark.long
def test_random_programs_continue_unless_a_changed_call_holds_them(alone: Site):
    first = SEED * 1_000_000 + (alone.language == "python") * 500_000 + 450_000
    generators = [Generator(first + number) for number in range(PROGRAMS)]
    cases = [alone.start(*one.program, call("post", "last"), GO) for one in generators]
    for number, (case, generator) in enumerate(zip(cases, generators, strict=True)):
        send_signals(case, generator)
        until(lambda case=case: "post:last" in case.effects(), case.describe)
        case.deploy(*generator.program, call("post", "other" if number % 2 else "last"), GO)
    found = verdicts(rehearse(alone, "--json", flow="program"))
    alone.stop("program")
    alone.revive()
    for case in cases:
        case.signal("go")
        outcome = "continues" if case.rest()["status"] == "completed" else "would_be_held"
        assert found[case.id]["verdict"] == outcome, (found[case.id], case.describe())
    assert sum(one["verdict"] == "would_be_held" for one in found.values()) >= PROGRAMS // 2


@pytest.mark.long
def test_run_cannot_start_if_new_code_lacks_its_workflow(alone: Site):
    case = alone.start(GO, flow="replayed")
    case.suspended()
    found = verdicts(rehearse(alone, "--json", flow="renamed"))[case.id]
    assert found["verdict"] == "cannot_start" and "does not serve the workflow replayed" in found["reason"]


@pytest.mark.only_in("python")
def test_refuses_what_does_not_belong_to_rehearsal(site: Site):
    group = {"open": True, "worker_group": "replay:1"}
    for field, request in {
        "worker_group": {"open": True},
        "usd": {**group, "usd": 1},
        "filter.status": {**group, "filter": {"status": "completed"}},
        "filter.plan": {**group, "filter": {"plan": "misspelled"}},
    }.items():
        status, error = ask(site.server.url, "POST", "/evals", request)
        assert status == 422 and field in json.dumps(error), error
    run = site.api("POST", "/evals?wait=60s", {**group, "filter": {"label": ["nobody=has it"]}})
    assert site.api("GET", f"/runs/{run['run_id']}/result")["passed"]

"""A run is one program through a deployment, and its approvals hold only for what was there when they were asked."""

import os
import subprocess
import uuid
from unittest import mock

import pytest

import crane
from workflows.programs import GO, attempt, call, model, plan, throw, value, wait, workflow
from workflows.sites import Case, Site, until
from workflows.test_rehearsals import rehearse, verdicts

pytestmark = pytest.mark.server_rule


def spawn(site: Site, name: str, version: str, new_runs: bool = True, **settings: str) -> None:
    with mock.patch.dict(os.environ, CRANE_CODE_VERSION=version, CRANE_NEW_RUNS=f"{new_runs:d}"):
        site.spawn(name, "", settings.pop("app", "interpreter"), **settings)


def innermost(case: Case) -> Case:
    """Waits until the run or its child has an open wait, and returns that one."""

    def find() -> str | None:
        family = {case.id, *(event["data"]["child_run"] for event in case.events("child_requested"))}
        return next((one["run_id"] for one in case.site.api("GET", "/waits") if one["run_id"] in family), None)

    return Case(case.site, case.site.api("GET", f"/runs/{until(find, case.describe)}"), case.flow)


def test_lets_inner_workflow_go_on_only_after_new_code_has_called_it(site: Site):
    spawn(site, flow := f"v{uuid.uuid4().hex}", "v1")
    cases = {
        (child, amount): site.start(workflow(GO, call("charge", "4200"), child=child), flow=flow)
        for child in (False, True)
        for amount in ("4200", "42")
    }
    inner = {key: innermost(case) for key, case in cases.items()}
    site.stop(flow)
    spawn(site, flow, "v2")
    for (child, amount), case in cases.items():
        case.deploy(workflow(GO, call("charge", amount), child=child))
        inner[child, amount].signal("go")
    for child in (False, True):
        assert cases[child, "4200"].end("completed")["code_version"] == "v2"
        until(lambda child=child: cases[child, "42"].events("code_diverged"))
        assert (inner[child, "42"].effects(), inner[child, "42"].get()["code_version"]) == ([], "v1")
        cases[child, "42"].deploy(workflow(GO, call("charge", "4200"), child=child))

    site.stop(flow)
    spawn(site, flow, "v1")
    for key, case in cases.items():
        until(lambda case=case: case.summary()["status"] == "completed", case.describe)
        assert inner[key].effects() == ["charge:4200"]


@pytest.mark.only_in("python")
def test_asks_again_or_holds_after_edited_prompt(site: Site):
    spawn(site, flow := f"v{uuid.uuid4().hex}", "v1")
    rests = [[wait("approve", "Pay?"), *between, GO, call("charge")] for between in ([], [call("mail")])]
    asked, held = cases = [site.start(model("llm", "40"), *rest, flow=flow) for rest in rests]
    for case in cases:
        case.reply("approval.1", "approve")
        case.expect("signal.1", "waiting")
    site.stop(flow)
    spawn(site, flow, "v2")
    for case, rest in zip(cases, rests, strict=True):
        case.deploy(model("llm", "900"), *rest)
        case.signal("go")

    assert held.held()["may_keep"] and held.effects() == ["mail:a"]
    held.decide("keep")
    assert "Asked again" in asked.expect("approval.2", "waiting")["waiting_for"]["text"] and not asked.effects()
    # Whoever names no step may have read the first question.
    blind = [crane.testing.binary(), "runs", "approve", asked.id, "--server", site.server.url]
    assert "name its step" in subprocess.run(blind, capture_output=True, text=True, check=False).stderr
    asked.reply("approval.2", "approve")
    assert [case.result()[0] for case in cases] == ["said 900", "said 40"]


@pytest.mark.only_in("python")
def test_holds_run_whose_child_has_asked_about_replaced_result(site: Site):
    spawn(site, flow := f"v{uuid.uuid4().hex}", "v1")
    question = wait("approve", "Pay?")
    bodies = [[question], [question, throw("declined")], [GO]]
    rests = [[value("same"), attempt(workflow(*body, child=True)), call("charge")] for body in bodies]
    *asking, silent = cases = [site.start(model("llm", "40"), *rest, flow=flow) for rest in rests]
    children = [innermost(case) for case in cases]
    site.stop(flow)
    spawn(site, flow, "v2")
    for case, rest in zip(cases, rests, strict=True):
        case.deploy(model("llm", "900"), *rest)
    children.pop().signal("go")
    for case, child in zip(asking, children, strict=True):
        child.post(f"steps/{flow}_part.approval.1/approve")
        assert case.held()["may_keep"] and not case.effects()
    assert silent.result()[0] == "said 900"


@pytest.mark.only_in("typescript")
def test_gives_old_worker_only_the_runs_that_new_code_refuses(site: Site):
    flow = f"v{uuid.uuid4().hex}"
    spawn(site, flow, old := f"{flow}-old", False, app="rehearsed", edit="", workflow=flow)
    refused = site.submit(flow, {"text": "hi"}, delay="3d")
    # While the new workers restart, nothing shows that they would refuse it.
    early = site.submit(flow, {"text": "hi"})
    until(lambda: early.events("step_waiting"))
    assert not early.events("step_taken")

    spawn(site, "new", "new", app="rehearsed", edit="input", workflow=flow)
    until(lambda: early.get().get("code_version") == old, early.describe)
    assert {one["code_version"]: one["open_runs"] for one in site.api("GET", "/versions")}[old] == 2
    refused.post("skip-timer")
    accepted = site.submit(flow, {"text": "hi", "amount": 1})
    assert [until(lambda case=case: case.get().get("code_version")) for case in (refused, accepted)] == [old, "new"]


def test_rehearsal_names_undo_that_new_code_lacks(site: Site):
    spawn(site, flow := f"v{uuid.uuid4().hex}", "v1", app="rehearsed", edit="")
    case = site.submit(flow, {"text": "hi"})
    case.expect("approval.1", "waiting")
    found = verdicts(rehearse(site, "--json", "--run", case.id, app="rehearsed", flow=flow, edit="undo"))[case.id]
    assert found["verdict"] == "cannot_start" and "lacks forget, the undo of the recorded call" in found["reason"]


@pytest.mark.only_in("python")
def test_counts_run_for_old_version_of_another_program_that_it_is_in(site: Site):
    billing, shop = (f"v{uuid.uuid4().hex}" for _ in range(2))
    spawn(site, billing, billing, app="rehearsed", edit="")
    spawn(site, shop, shop)
    site.api("PUT", f"/plans/{shop}-bill", {"steps": [{"id": "bill", "workflow": billing, "input": {"text": "hi"}}]})
    case = innermost(site.start(plan(f"{shop}-bill", {}), flow=shop))
    site.stop(billing)
    spawn(site, billing, billing, False, app="rehearsed", edit="")
    counts = {one["code_version"]: one["open_runs"] for one in site.api("GET", "/versions")}
    assert (case.get()["code_version"], counts[shop], counts[billing]) == (shop, 1, 1)

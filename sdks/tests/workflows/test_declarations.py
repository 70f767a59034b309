"""Workflows beside plans, agents, old workers and old nodes, and the settings of a declaration."""

import os
import subprocess
import uuid
from pathlib import Path

import pytest

import crane
from workflows.programs import GO, block, call, model, plan, tool
from workflows.provider import Provider
from workflows.sites import Case, Site, ask, until

pytestmark = pytest.mark.server_rule


def test_is_named_by_workflow_and_not_by_tool_in_plan(site: Site):
    site.serve("program")
    input = {"code": site.write([call("mail")])}
    steps = [{"id": "a", "tool": "program", "input": input}]
    status, error = ask(site.server.url, "POST", "/runs", {"plan": {"steps": steps}})
    assert status == 422 and 'write "workflow" in place of "tool"' in error["detail"]
    steps = [{"id": "a", "workflow": "program", "input": input}]
    case = Case(site, site.api("POST", "/runs", {"plan": {"steps": steps}}), "a")
    assert (case.result(), list(case.steps())) == (["mail:a"], ["mail.1"])
    declared = site.api("GET", "/tools/program_strict")
    assert declared["workflow"]["strict"] and declared["input_schema"]["required"] == ["code"]


def test_keeps_plan_and_agent_when_replayed(site: Site, provider: Provider):
    site.serve("replayed")
    steps = [{"id": "a", "tool": "hire", "input": {"text": "${input.who}"}}]
    site.api("PUT", "/plans/stored", {"input": {"who": ""}, "steps": steps})
    prompt = uuid.uuid4().hex
    case = site.start(plan("stored", {"who": "Ada"}), model("agent", prompt), GO, flow="replayed")
    case.expect("signal.1", "waiting")
    case.replay()
    hired, answer, _ = case.result()
    assert hired == "hire:Ada" and "book:by agent" in answer
    assert (case.effects(), provider.prompts.count(prompt)) == (["hire:Ada", "book:by agent"], 1)


@pytest.mark.only_in("typescript")
def test_gives_old_worker_tools_of_workflow_but_no_workflow(site: Site):
    """A worker of an earlier release is one whose polls have no `workflow_slots`."""
    site.api("PUT", "/tools/legacy", {"description": "Served without an SDK."})
    poll = {"session": uuid.uuid4().hex, "tools": ["legacy", "unserved"], "slots": 8, "wait": "20s"}
    site.spawn("unserved")
    site.kill("unserved")
    request = {"workflow": "unserved", "input": {"code": site.write([])}}
    unserved = Case(site, site.api("POST", "/runs", request), "unserved")
    case = site.start(tool("legacy", {"n": 1}))
    (task,) = until(lambda: site.api("POST", "/work", poll)["tasks"])
    assert (task["tool"], task["input"]) == ("legacy", {"n": 1})
    site.api("POST", "/work", {"session": poll["session"], "results": [{"task": task["task"], "output": "old"}]})
    assert case.result() == ["old"]
    until(lambda: (waiting := unserved.get().get("waiting_for")) and waiting["kind"] == "no_worker", unserved.describe)


@pytest.mark.older
def test_ends_worker_when_old_node_refuses_declaration(language: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("CRANE_BIN", os.environ["CRANE_OLD_BIN"])
    with crane.testing.server() as server:
        site = Site(language, tmp_path, server)
        try:
            with pytest.raises(AssertionError, match="workflow"):
                site.spawn("program")
            assert site.workers["program"].wait() != 0
            assert ask(server.url, "GET", "/tools/program")[0] == 404
        finally:
            site.close()


def test_applies_budget_timeout_and_concurrency_of_declaration(site: Site):
    spender = site.start(call("mail"), call("post"), flow="program_limited", text="spender")
    assert (spender.end("failed")["reason"], spender.effects()) == ("budget_exhausted", ["mail:a"])
    late = site.start(block("never"), flow="program_hurried")
    late.end("failed")
    assert late.events("step_failed")[-1]["data"]["error"]["kind"] == "timeout"

    first, second = (site.start(GO, flow="program_limited", text="one key") for _ in range(2))
    site.start(flow="program_limited", text="another key").result()
    assert second.get()["waiting_for"]["kind"] == "concurrency"
    second.signal("go")
    first.signal("go")
    assert second.end("completed")["started_at"] >= first.end("completed")["completed_at"]


def test_starts_runs_when_declared_with_schedule(site: Site):
    site.spawn("ticking", schedule={"every": "1s"})
    try:
        runs = until(lambda: site.api("GET", "/runs?status=completed&label=schedule%3Dticking_scheduled"))
        assert runs[0]["result"] == "mail:tick"
    finally:
        site.api("POST", "/plans/ticking_scheduled/pause")


@pytest.mark.only_in("python")
def test_starts_workflow_wherever_stored_plan_can_be_started(site: Site):
    site.serve("program")
    code = site.write([call("mail")])
    command = [crane.testing.binary(), "run", "--server", site.server.url, "--workflow", "program"]
    assert "mail:a" in subprocess.check_output([*command, "--input", f'code="{code}"'], text=True)
    params = {"name": "program", "arguments": {"code": code}}
    response = site.api("POST", "/mcp", {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params})
    assert response["result"]["structuredContent"]["result"] == ["mail:a"]


@pytest.mark.only_in("python")
def test_needs_role_operate_to_answer_for_held_run(language: str, tmp_path: Path):
    tokens = {role: f"the-token-of-the-role-{role}" for role in ("admin", "submit", "operate")}
    command = [crane.testing.binary(), "config", "token", "--stdin"]
    config = ""
    for role, token in tokens.items():
        printed = subprocess.check_output(command, input=token, text=True)
        digest = "blake3:" + printed.partition("blake3:")[2][:64]
        config += f'[api.tokens.{role}]\nhash = "{digest}"\nrole = "{role}"\n'
    with crane.testing.server(config=config) as server:
        site = Site(language, tmp_path, server, tokens["admin"])
        try:
            case = site.start(call("charge", "{uuid4}"), GO, flow="replayed")
            case.replay()
            case.held()
            path = f"{case.path}/steps/replayed:code/answer"
            assert ask(server.url, "POST", path, "repeat", tokens["submit"])[0] == 403
            assert ask(server.url, "POST", path, "perhaps", tokens["operate"])[0] == 422
            assert ask(server.url, "POST", path, "keep", tokens["operate"])[0] < 300
            assert case.result()[:1] == case.effects()
        finally:
            site.close()

"""Priorities as users set them, and the load, costs and weights of tenants."""

import json
import signal
from contextlib import ExitStack
from pathlib import Path

import pytest
from kit import Model, cluster, eventually
from kit.model import parrot
from tenant_client import COST_OF_A_CALL, TENANTS, Client, node, step

ASK = step("llm", prompt="hello")


def test_a_priority_comes_from_the_request_the_plan_the_parent_or_the_source(tmp_path: Path) -> None:
    inner = {"priority": "high", **step("echo")}
    plan = {"priority": "low", "plans": {"inner": inner}, "steps": [{"id": "a", "plan": "inner", "child_runs": True}]}
    with node(tmp_path, "") as crane:
        for asked, expected in [(None, "low"), ("high", "high"), ("normal", None)]:
            run = crane.finish(None, plan, priority=asked)
            child = crane.run(run["execution_log"][0]["child_run"])
            fork = crane.post(f"/runs/{run['run_id']}/fork").json()
            assert [one.get("priority") for one in (run, child, fork)] == [expected] * 3
        assert run["plan"]["priority"] == "low"
        assert crane.post(f"/runs/{run['run_id']}/fork", json={"priority": "high"}).json()["priority"] == "high"
        crane.put("/plans/p", json=plan)
        assert crane.post("/plans/p/run", json={"priority": "high"}).json()["priority"] == "high"
        started = crane.command("plans", "run", "p", "--priority", "high", "--detach")
        assert "priority   high" in crane.command("runs", "show", started.stdout.strip()).stdout
        crane.put("/tools/flow", json={"description": "a workflow", "workflow": {}})
        assert crane.post("/runs", json={"workflow": "flow", "priority": "low"}).json()["priority"] == "low"

        for wrong in (crane.send_run(None, plan, priority="urgent"), crane.send_run(None, {**plan, "priority": 1})):
            assert (wrong.status_code, "must be one of high, normal, low" in wrong.text) == (422, True)
        crane.start(None, plan, "once")
        assert crane.send_run(None, plan, "once", priority="high").status_code == 409
        assert (crane.get("/tenants").json(), crane.put("/tenants/a", json={"weight": 2}).status_code) == ([], 409)
        assert crane.post("/files?tenant=a", content="x").status_code == 400


def test_shows_the_load_and_keeps_costs_and_weights_over_a_restart(tmp_path: Path) -> None:
    name = "Müller & Söhne/EU"
    with node(tmp_path, TENANTS) as crane:
        for tenant in (name, name, "b", None):
            assert crane.finish(tenant, ASK)["status"] == "completed"
        crane.put("/tools/slow", json={"description": "has one worker"})
        for _ in range(3):
            crane.start("b", step("slow"))
        eventually(lambda: crane.post("/work", json={"tools": ["slow"], "slots": 1, "wait": "5s"}).json()["tasks"])
        busy = eventually(lambda: (found := crane.get("/tenants/b").json())["waiting_calls"] == 2 and found)
        assert (busy["running_calls"], busy["oldest_wait_ms"] is None) == (1, False)
        for order, first in [("name", None), ("wait", "b"), ("cost", name)]:
            listed = crane.get("/tenants", params={"sort": order, "limit": 1})
            assert ([one["name"] for one in listed.json()], listed.headers["x-total-count"]) == ([first], "3")

        for wrong in ({}, {"weight": 0}, {"weight": 1001}, {"weight": "2"}, {"weight": 2, "usd_per_day": 1}, [2]):
            assert crane.put("/tenants/b", json=wrong).status_code == 422, wrong
        assert crane.command("tenants", "set", name, "--weight", "3").returncode == 0
        crane.node.kill(signal.SIGTERM)
    with node(tmp_path, TENANTS) as crane:
        shown = json.loads(crane.command("tenants", "show", name, "-o", "json").stdout)
        assert (shown["weight"], shown["tokens_today"]) == (3, 3000)
        assert shown["cost_today_usd"] == pytest.approx(2 * COST_OF_A_CALL)
        assert f"{name}  3" in crane.command("tenants").stdout
        assert crane.get("/tenants/nobody").json()["weight"] == 1


def test_the_command_line_uploads_a_file_for_the_tenant_of_its_run(tmp_path: Path) -> None:
    (tmp_path / "note.txt").write_text("a note")
    (tmp_path / "plan.json").write_text(json.dumps(step("llm", prompt="read it", files=["${input.note}"])))
    with node(tmp_path, TENANTS) as crane:
        words = ["run", f"{tmp_path}/plan.json", "--label", "customer=a"]
        assert "a note" in crane.command(*words, "--file", f"note={tmp_path}/note.txt").stdout
        file = crane.command("files", "put", f"{tmp_path}/note.txt", "--tenant", "a").stdout
        assert "a note" in crane.command(*words, "--input", f"note={file}").stdout


def test_all_nodes_have_the_same_keys_weights_and_figures(tmp_path: Path) -> None:
    def start(crane: Client, tenant: str, key: str) -> str:
        # Shards move while the cluster forms, and the key makes a repetition safe.
        accepted = eventually(lambda: (sent := crane.send_run(tenant, ASK, key, priority="low")).is_success and sent)
        return accepted.json()["run_id"]

    with (
        Model(parrot) as model,
        cluster(tmp_path, model.config(price=(1, 2)) + TENANTS) as members,
        ExitStack() as stack,
    ):
        nodes = [stack.enter_context(Client(member, model)) for member in members]
        runs = {start(crane, tenant, f"k{key}") for crane in nodes for tenant in "ab" for key in range(4)}
        assert len(runs) == 8
        assert {nodes[0].when(run, "completed")["priority"] for run in runs} == {"low"}
        assert nodes[0].put("/tenants/a", json={"weight": 7}).json()["weight"] == 7
        for crane in nodes:
            eventually(
                lambda crane=crane: figures(crane), holds=lambda found: found == [("a", 7, 6000), ("b", 1, 6000)]
            )


def figures(crane: Client) -> list[tuple[str, int, int]]:
    return [(one["name"], one["weight"], one["tokens_today"]) for one in crane.get("/tenants").json()]

"""A credential that is written into a plan is in no route of the role `read`, and in no exported case."""

import re
from pathlib import Path
from typing import Any

import pytest
from customers import HOOK, HOOK_SECRET, HOOK_SETTINGS, REPLAY_GROUP, echo, runs_of, send_hook, submit, tokens, workers
from kit import Node, eventually
from search import API, AS_STREAM, Findings, Routes
from service import Service

# shop.py has them too.
CREDENTIAL, HARMLESS = "credential7", "harmless7"
ADMIN, READER = "the-token-of-the-admin", "the-token-of-the-reader"


class Plans:
    """Each place gets a credential of its own, and beside it a header that the search must find."""

    def __init__(self, node: Node, service: Service) -> None:
        self.node, self.service = node, service
        self.places = {"workflow", "workflow-replayed", "approved-call", "interrupted", "turn"}

    def request(self, place: str) -> dict[str, Any]:
        self.places.add(place)
        headers = {"Authorization": f"Bearer {CREDENTIAL}-{place}", "x-note": f"{HARMLESS}-{place}"}
        return {"method": "POST", "url": self.service.url, "headers": headers}

    def plan(self, place: str, **members: object) -> dict[str, Any]:
        return {"steps": [{"id": "call", "tool": "http", "input": self.request(place)}], **members}

    def run(self, *steps: object, status: str = "completed", **members: object) -> str:
        return submit(self.node, "/runs", {"plan": {"steps": steps, **members}}, status)["run_id"]

    def write_into_runs(self) -> None:
        [call] = self.plan("run")["steps"]
        source = self.run(call)
        self.run({"id": "group", **self.plan("group")}, {**self.plan("loop")["steps"][0], "for_each": [1]})
        request = self.request("default-input")
        by_input = {"id": "a", "tool": "http", "input": {**request, "headers": "${input.headers}"}}
        self.run(by_input, input={"headers": request["headers"]})
        self.run({"id": "a", "plan": "inner", "child_runs": True}, plans={"inner": self.plan("child")})
        self.run({"id": "a", "for_each": [1], "child_runs": True, **self.plan("children-of-loop")})
        undone = {**echo(1), "undo": {"tool": "http", "input": self.request("undo")}}
        failure = {"id": "b", "tool": "fail", "input": {"kind": "permanent"}, "depends_on": ["say"]}
        self.run(undone, failure, status="failed")
        for place, approve, status in [("agent", "never", "completed"), ("approved-agent", "always", "waiting")]:
            tool = {"name": "http", "input": self.request(place), "approve": approve}
            self.run({"id": "a", "tool": "agent", "input": {"prompt": "{}", "tools": [tool]}}, status=status)

        submit(self.node, f"/runs/{source}/fork", {})
        submit(self.node, f"/runs/{source}/fork", {"plan": self.plan("fork")})
        submit(self.node, f"/runs/{source}/fork", {"replay": True})
        submit(self.node, f"/runs/{source}/fork", {"replay": True, "plan": self.plan("replay")}, "failed")

        self.node.api("PUT", "/plans/scorer", self.plan("stored-scorer", output={"stored": 1}))
        scorers = [self.plan("scorer", output={"good": 1}), "scorer"]
        submit(self.node, "/evals", {"runs": [source], "plan": self.plan("evaluation"), "scorers": scorers})

    def write_into_stored_plans(self) -> None:
        for name, members in [("stored", {}), ("nightly", {"schedule": {"cron": "0 0 1 1 *"}})]:
            self.node.api("PUT", f"/plans/{name}", self.plan(name, **members))
        submit(self.node, "/runs", {"plan_name": "stored"})
        submit(self.node, "/plans/nightly/run", None)
        self.run({"id": "a", "plan": "stored"})

        self.node.api("PUT", "/plans/paid", self.plan("hook", hook=HOOK))
        self.node.until(send_hook(self.node, "paid", {}).json["run_id"], "completed")

        self.node.api("PUT", "/plans/handler", self.plan("subscription"))
        self.node.api(
            "PUT", "/subscriptions/red", {"plan": "handler", "events": ["run.completed"], "labels": {"a": "b"}}
        )
        submit(self.node, "/runs", {"plan": {"steps": [echo(1)]}, "labels": {"a": "b"}})
        eventually(lambda: runs_of(self.node, "label=subscription=red&status=completed"))

    def write_into_workflows(self) -> None:
        def call(place: str, status: str, approve: bool) -> str:
            input = {"url": self.service.url, "place": place, "approve": approve}
            return submit(self.node, "/runs", {"workflow": "call_with_credential", "input": input}, status)["run_id"]

        source = call("workflow", "completed", approve=False)
        submit(self.node, f"/runs/{source}/fork", {})
        scorer = {"steps": [echo(1)], "output": {"good": 1}}
        submit(self.node, "/evals", {"runs": [source], "worker_group": REPLAY_GROUP, "scorers": [scorer]})
        call("approved-call", "waiting", approve=True)
        for place in ("interrupted", "turn"):
            input = {"url": self.service.url, "place": place}
            submit(self.node, "/runs", {"workflow": "fail_with_credential", "input": input}, "failed")


def test_no_reader_and_no_export_gets_a_credential(tmp_path: Path) -> None:
    with Service() as called:
        settings = HOOK_SETTINGS + called.settings + tokens(admin=(ADMIN, "admin"), reader=(READER, "read"))
        with Node(tmp_path, settings, {"HOOK_SECRET": HOOK_SECRET}, ADMIN) as node, workers(node.ready()):
            routes, plans, found = Routes(node), Plans(node, called), Findings(CREDENTIAL, HARMLESS)
            routes.queries[f"{API}/runs/{{id}}/events"] = ["last=100", AS_STREAM]
            plans.write_into_runs()
            plans.write_into_stored_plans()
            plans.write_into_workflows()
            routes.search(node, found, READER)
            assert plans.places <= set(found.of[HARMLESS])
            routes.search(node, found, ADMIN, only=(f"{API}/runs/{{id}}/case",))
            assert "GET /runs/{id}/case" in found.of[HARMLESS]["undo"]

    # Hiding must not reach the calls. Replays make none, and two wait for their approval.
    sent = set(re.findall(rf"Bearer {CREDENTIAL}-([a-z-]+)", called.seen()))
    assert plans.places - sent == {"replay", "evaluation", "workflow-replayed", "approved-agent", "approved-call"}
    if report := found.report(CREDENTIAL):
        pytest.fail(f"the credentials from these places are shown:{report}", pytrace=False)

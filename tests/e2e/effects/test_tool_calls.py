"""A function's calls of a tool that may be repeated: new options of the caller, and reads of the reference."""

import json
from contextlib import contextmanager

from kit import eventually, python_worker
from kit.web_client import bearer
from payments import BROKEN, Bank, warnings
from people import token

WORKFLOWS = """
import asyncio
import os
import crane

NEW = {"delivery": "at_most_once"} if os.environ["CRANE_CODE_VERSION"] == "v2" else {}

@crane.workflow
async def wire(ctx: crane.Flow, tool: str, approve: bool) -> None:
    await asyncio.gather(ctx.call(tool, {}, approve=approve, retry={"initial": "1ms"}, **NEW), ctx.signal("wake"))

@crane.workflow
async def insist(ctx: crane.Flow, tool: str) -> None:
    first = asyncio.ensure_future(ctx.call(tool, {}))
    await ctx.signal("again")
    first.cancel()
    await ctx.call(tool, {})

crane.serve()
"""


@contextmanager
def deployed(node, folder, version):
    with python_worker(folder, WORKFLOWS, node.url, {**node.variables, "CRANE_CODE_VERSION": version}) as worker:
        eventually(lambda: version in [one.get("code_version") for one in node.api("GET", "/workers")])
        yield
        worker.stop()


def start(bank, workflow, **arguments):
    request = {"workflow": workflow, "input": {"tool": bank.name, **arguments}, "labels": {"bank": bank.name}}
    return bank.node.api("POST", "/runs", request)["run_id"]


def events(node, run):
    return str(node.api("GET", f"/runs/{run}/events?limit=1000"))


def test_a_call_that_has_not_begun_takes_the_delivery_of_new_code(node, tmp_path):
    banks = approving, queueing = Bank(node, idempotent=True), Bank(node, idempotent=True)
    with deployed(node, tmp_path, "v1"):
        runs = approved, queued = start(approving, "wire", approve=True), start(queueing, "wire", approve=False)
        [question] = eventually(lambda: approving.waits("kind=approval"))
        eventually(lambda: "no_worker" in events(node, queued))
    with deployed(node, tmp_path, "v2"):
        node.api("POST", f"/runs/{queued}/signals/wake")
        eventually(lambda: "made_at_most_once" in events(node, queued))
        node.api("POST", f"/runs/{approved}/steps/{question['step']}/approve")
        for bank, run in zip(banks, runs, strict=True):
            bank.end(error=BROKEN)
            assert len(node.until(run, "failed")["possible_effects"]) == 1


def test_a_read_of_the_reference_counts_while_the_tool_still_runs(node, tmp_path):
    with deployed(node, tmp_path, "v1"):
        for has_read in [True, False]:
            bank = Bank(node, idempotent=True)
            run, task = start(bank, "insist"), bank.take()
            assert "referenced" in task["accepts"]
            node.api("POST", "/work", {"referenced": [task["task"]] * has_read + ["not a task"]})
            node.api("POST", f"/runs/{run}/signals/again")
            second = bank.take()
            assert warnings(node, run) == [("repeated_effect", second["step"])] * has_read
            node.api("DELETE", f"/runs/{run}")


def test_an_approval_wakes_a_suspended_function_whose_code_was_replaced(node):
    bank = Bank(node, idempotent=True)
    workflow = f"{bank.name}_flow"
    node.api("PUT", f"/tools/{workflow}", {"workflow": {}})

    def poll(version, **members):
        body = {"session": workflow + version, "tools": [workflow], "slots": 0, "workflow_slots": 1, **members}
        headers = {**bearer(token("olga")), "content-type": "application/json", "x-crane-code-version": version}
        return node.send("POST", "/api/v1/work", json.dumps(body), headers).json["tasks"]

    def send_call(version, **options):
        [task] = poll(version, wait="20s")
        call = {"id": "p", "tool": bank.name, "options": {"approve": True, **options}}
        entry = {"task": task["task"], "n": 1, "calls": [call], "suspend": True}
        node.api("POST", "/work/calls", {"session": workflow + version, "entries": [entry]})

    run = start(bank, workflow)
    send_call("v1")
    poll("v1", closing=True)
    poll("v2", wait="0s")
    [question] = bank.waits("kind=approval")
    node.api("POST", f"/runs/{run}/steps/{question['step']}/approve")
    assert bank.poll(bank.name) == []
    send_call("v2", delivery="at_most_once")
    assert bank.end(error=BROKEN)["attempt"] == 1
    assert node.api("GET", f"/runs/{run}")["possible_effects"] == [question["step"]]
    node.api("DELETE", f"/runs/{run}")

"""A receipt that comes too late is kept by every store, and offered wherever a person decides."""

import re
import shlex
from contextlib import ExitStack

import pytest
from kit import Node, Postgres, cluster, eventually

RECEIPT = {"id": "Ada's <b>receipt</b>"}


def pay_unanswered(node, steps=({"id": "paid", "tool": "pay"},), unknown="paid"):
    """Returns a run whose payment has an unknown outcome, and the task of that payment."""
    node.api("PUT", "/tools/pay", {"idempotent": False, "timeout": "5m", "lease": "5m"})
    run = node.api("POST", "/runs", {"plan": {"steps": steps}})["run_id"]
    [task] = eventually(lambda: node.api("POST", "/work", {"session": "s", "tools": ["pay"], "wait": "2s"})["tasks"])
    node.api("POST", "/work", {"release": [task["task"]]})
    assert node.until(run, "failed")["unknown_outcomes"] == [unknown]
    return run, task["task"]


def report(node, task):
    assert node.api("POST", "/work", {"results": [{"task": task, "output": RECEIPT}]})["refused"]


@pytest.mark.parametrize("store", ["embedded", "postgresql", pytest.param("replicated", marks=pytest.mark.long)])
def test_the_commands_offer_the_receipt(store):
    with ExitStack() as stack:
        settings = stack.enter_context(Postgres()).config if store == "postgresql" else ""
        if store == "replicated":
            node, other, _ = stack.enter_context(cluster())
        else:
            node = other = stack.enter_context(Node(settings=settings))
        run, task = pay_unanswered(node)
        report(other, task)
        node.restart()
        for command in (["show"], ["fork"], ["fork", "--preview"], ["retry"]):
            said = node.crane("runs", *command, run, code=None).stderr
            assert "late result: attempt 1 of step paid has returned" in said, command
        node.crane("runs", "retry", run, *shlex.split(re.findall(r"--assume .*", said)[0]))
        assert node.until(run, "completed")["result"] == RECEIPT


def test_the_console_offers_a_receipt_that_came_after_the_page(chromium):
    with Node() as node:
        run, task = pay_unanswered(node)
        chromium.open(f"{node.url}/#/runs/{run}")
        chromium.see("button", "Retry unfinished steps")
        report(node, task)
        chromium.click("button", "Fork…")
        chromium.see("dialog .late", RECEIPT["id"])
        chromium.open("about:blank")
        chromium.open(f"{node.url}/#/runs/{run}")
        chromium.see(".late", RECEIPT["id"])
        chromium.click("button", "Retry unfinished steps")
        chromium.see("dialog .late", RECEIPT["id"])
        chromium.audit("late-result")
        chromium.fill("dialog select", "assume")
        chromium.click("dialog button", "Retry")
        assert node.until(run, "completed")["result"] == RECEIPT


def test_an_undo_that_has_returned_is_not_made_again():
    with Node() as node:
        booked = {"id": "booked", "tool": "echo", "input": {"message": "a"}, "undo": {"tool": "pay"}}
        failed = {"id": "failed", "tool": "fail", "depends_on": ["booked"], "retry": {"max_attempts": 1}}
        run, task = pay_unanswered(node, [booked, failed], "booked:undo")
        report(node, task)
        before = node.api("GET", f"/runs/{run}")["seq"]
        assert "add --anyway" in node.crane("runs", "undo", run, code=1).stderr
        assert node.api("GET", f"/runs/{run}")["seq"] == before

"""The pages, with markup in every field: it stays text, and each page is accessible and fits a phone."""

import json

import pytest
from kit import Call, Reply
from kit.browser import Browser
from markup import markup, see_as_text

from console import Studio, approval, confirm, paused_text

SCHEMA = {
    "type": "object",
    "properties": {markup("property"): {"enum": [markup("choice")], "description": markup("hint")}},
}
ERROR = f"`{markup('error')}` is not `this' or ``that``"
APPROVAL = f"Run echo `{markup('approval')}`?"
FAILING = {
    "final_goal": markup("goal"),
    "steps": [
        {"id": "a", "tool": "echo", "input": {markup("key"): markup("output")}, "when": f"\"{markup('when')}\" != ''"},
        {"id": "b", "tool": "fail", "input": {"kind": "permanent", "message": ERROR}, "depends_on": ["a"]},
    ],
}
AGENT = {
    "instructions": markup("instructions"),
    "prompt": markup("message"),
    "tools": [{"name": "echo", "approve": "always"}],
}
WAITING = {
    "name": markup("name"),
    "steps": [
        approval(APPROVAL),
        {"id": "ask", "wait": {"ask": markup("question"), "schema": SCHEMA}},
        {"id": "solve", "tool": "agent", "input": AGENT},
    ],
}


def start(studio: Studio, plan: object) -> str:
    return studio.start_run(plan=plan, input={"a": markup("input")}, labels={"a": markup("label")})


def test_runs_questions_tools_and_the_system(browser: Browser, studio: Studio) -> None:
    with paused_text(markup("delta"), markup("result")) as text:
        calls = [Call("echo", {"a": markup("argument")}), Call(markup("tool"))]
        studio.replies = [Reply(markup("answer"), calls), Reply(text)]
        studio.start_run(prompt=markup("prompt"))
        failed, waiting = start(studio, FAILING), start(studio, WAITING)
        see_runs_and_questions(browser, studio, failed, waiting)

        studio.api("POST", f"{waiting}/steps/solve.1.1/reject", {"comment": markup("comment")})
        see_as_text(browser, "comment delta")
    studio.api("POST", f"{waiting}/steps/ok/approve", {})
    studio.api("POST", f"{waiting}/steps/ask/answer", {"a": markup("data")})
    see_as_text(browser, "result")
    browser.click(".event", "signal received ask")
    see_as_text(browser, "data")
    browser.audit("markup-event")

    see_tools_and_the_system(browser, studio)
    browser.open(studio.page(f"/new?from={failed.removeprefix('/runs/')}"))
    browser.see(".graph .box")
    see_as_text(browser, "goal input label")
    browser.audit("markup-new")
    browser.open(studio.page(f"/runs?label=a={markup('address')}"))
    see_as_text(browser, "address")
    assert browser.errors() == []

    # The second line of defense: the browser refuses markup, should the console ever assign some.
    with pytest.raises(RuntimeError, match="TrustedHTML"):
        browser.run("document.body.innerHTML = '<b>'")
    assert browser.errors()


def see_runs_and_questions(browser: Browser, studio: Studio, failed: str, waiting: str) -> None:
    browser.open(studio.page("/runs"))
    see_as_text(browser, "prompt goal name error label")
    assert browser.each(".runs .note code") == [markup("error")]
    browser.audit("markup-runs")
    browser.open(studio.page(f"{failed}?step=a"))
    browser.see("#graph .box")
    see_as_text(browser, "goal error label key output when")
    for place in (".run-head ~ .callout", ".event"):
        browser.see(f"{place} code", markup("error"))
    browser.see(".callout", "is not `this' or ``that``")
    browser.audit("markup-step")
    browser.open(studio.page("/waiting"))
    browser.click("article[data-key*='solve.1.1'] summary", "What led here")
    see_as_text(browser, "name approval question property choice hint argument input answer goal error")
    browser.see(".ended code", markup("error"))
    browser.see(".asked", APPROVAL)
    browser.audit("markup-inbox")
    browser.open(studio.page(waiting))
    browser.see("#graph .box")
    see_as_text(browser, "input instructions message answer tool argument choice")
    browser.audit("markup-run")


def see_tools_and_the_system(browser: Browser, studio: Studio) -> None:
    studio.api("PUT", "/tools/own", {"description": markup("description"), "input_schema": SCHEMA})
    with studio.connect() as worker:
        poll = {"worker": markup("worker"), "session": "s", "tools": ["own"], "wait": "60s"}
        worker.request("POST", "/api/v1/work", json.dumps(poll), {"content-type": "application/json"})
        browser.open(studio.page("/tools"))
        see_as_text(browser, "description worker")
        browser.audit("markup-tools")
        browser.open(studio.page("/system"))
        browser.see(".tree", "journal")
        browser.see("li", "Show the run")
        browser.see("td", "local")
        see_as_text(browser, "")
        browser.audit("markup-system")


def test_keys_undos_children_and_dialogs(browser: Browser, studio: Studio) -> None:
    book = {"id": "book", "tool": "echo"}
    book["undo"] = {"tool": "fail", "input": {"kind": "permanent", "message": markup("undo")}}
    each = {"id": "each", "depends_on": ["book"], "for_each": [markup("item")], "child_runs": True}
    each["wait"] = {"approval": "${item}"}
    holder, queued = (studio.submit(markup("name"), book, each, concurrency={"key": markup("key")}) for _ in range(2))
    browser.open(studio.page(queued))
    see_as_text(browser, "name key")
    browser.open(studio.page(holder))
    browser.click("a", "1 child run")
    see_as_text(browser, "item")

    browser.open(studio.page(holder))
    browser.click("button", "Cancel…")
    confirm(browser)
    browser.see("button", "Repeat failed undos")
    browser.open(studio.page(f"{holder}?step=book:undo"))
    see_as_text(browser, "undo")
    browser.click("button", "Fork…")
    browser.see("dialog", "Keeps")
    see_as_text(browser, "name")
    browser.audit("markup-fork")
    browser.click("dialog button", "Close")

    browser.open(studio.page(f"/runs?text={markup('name')}"))
    browser.click("button", "Act on all matching")
    browser.see("dialog", markup("name"))
    see_as_text(browser, "name")
    browser.audit("markup-matching")

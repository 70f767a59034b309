"""Workflows whose code has changed: held runs, code versions and warnings. The test plays the worker."""

from typing import Any

import pytest
from kit.browser import Browser
from markup import markup, see_as_text

from console import Studio, confirm


class Attempt:
    """Takes the next attempt of the workflow `order`, and sends the entries that an SDK would."""

    def __init__(self, studio: Studio, version: str | None = None) -> None:
        poll = {"session": "s", "tools": ["order"], "slots": 0, "workflow_slots": 1, "holding": [], "wait": "30s"}
        [task] = studio.api("POST", "/work", poll, {"x-crane-code-version": version} if version else {})["tasks"]
        self.studio, self.task, self.entries = studio, task["task"], 0

    def send(self, **members: object) -> Any:
        """Sends an entry, and returns its answer."""
        self.entries += 1
        entry = {"task": self.task, "n": self.entries, **members}
        return self.studio.api("POST", "/work/calls", {"session": "s", "entries": [entry]})["entries"][0]


@pytest.fixture(autouse=True)
def declare_the_workflow(studio: Studio) -> None:
    schema = {"type": "object", "properties": {"card": {"type": "string"}}}
    studio.api("PUT", "/tools/order", {"input_schema": schema, "workflow": {}})


def diverge(studio: Studio, card: str) -> None:
    """Charges 4,200 cents to a card. The next attempt charges 4,300 instead, so that the run is held."""

    def charge(id: str, cents: int) -> object:
        return {"id": id, "step": "charge", "input": {"card": card, "cents": cents}}

    first = Attempt(studio)
    first.send(calls=[charge("a", 4200)])
    first.send(results=[{"id": "a", "attempt": 1, "output": "paid"}], suspend=True)
    assert Attempt(studio).send(unreached=["a"], calls=[charge("b", 4300)])["reason"] == "diverged"


def test_a_printed_address_starts_a_run_and_the_calls_that_hold_it_are_compared(
    browser: Browser, studio: Studio
) -> None:
    browser.open("about:blank")
    browser.open(studio.page("/new?source=workflow&token=secret"))
    browser.fill(".fields textarea", "visa")
    assert browser.run("return [location.hash, sessionStorage.token]") == ["#/new?source=workflow", "secret"]
    browser.click("button", "Start run")
    diverge(studio, markup("card"))

    browser.see("#timeline .step", "charge.1")
    browser.see(".sides mark", "4200")
    browser.see(".sides mark", "4300")
    assert not browser.has(".sides mark", "card")
    see_as_text(browser, "card")
    [hold] = studio.api("GET", "/waits?kind=diverged")
    assert browser.each(".asked code") == hold["divergence"]["reason"].split("`")[1::2]
    browser.see(".event", "code diverged")
    assert "`" not in browser.text()
    browser.audit("console-held")

    browser.open(studio.page("/waiting"))
    browser.click("button", "Make the new call")
    confirm(browser)
    browser.see("article", 'Answered "repeat"')


def test_a_held_turn_is_shown_as_held_in_its_thread(browser: Browser, studio: Studio) -> None:
    studio.api("PUT", "/tools/order", {"workflow": {"thread": {"key": "${input.card}"}}})
    studio.start_run(workflow="order", input={"card": "visa"})
    diverge(studio, "visa")
    for words in (["list"], ["show", "order", "visa"], ["turns", "order", "visa"]):
        assert "held" in studio.crane("threads", *words).stdout
    browser.open(studio.page("/threads"))
    browser.see("td .badge", "held")
    browser.click("a.name", "visa")
    browser.see(".title .badge", "held")


def test_code_versions_stay_text_and_all_held_runs_are_answered(browser: Browser, studio: Studio) -> None:
    old = "'><img/src=x/id=planted>&old"
    for version in (old, "2f9c41d07ab3"):
        studio.start_run(workflow="order")
        attempt = Attempt(studio, version)
        attempt.send(after=attempt.send()["after"], calls=[{"id": "go", "wait": {"signal": "go"}}], suspend=True)
    browser.open(studio.page("/tools"))
    browser.see("td", "takes new runs")
    browser.see("td", old)
    see_as_text(browser, "")
    browser.audit("console-versions")
    browser.click("tr[data-key$=old] a", "1 run")
    browser.see(".chip", f"version: {old}")
    browser.until("document.querySelectorAll('.runs a.name').length === 1")
    browser.click(".runs a.name", "order")
    browser.see(".label", f"version {old}")
    browser.run("location.hash += '?step=order:code'")
    browser.see("#side li", f"version {old}")
    see_as_text(browser, "")
    browser.audit("console-attempts")

    studio.start_run(workflow="order")
    diverge(studio, "visa")
    browser.open(studio.page("/runs?status=held"))
    browser.see(".runs .badge", "held")
    browser.open(studio.page("/runs?waiting_for=diverged"))
    browser.see(".chip[aria-current]", "held")
    browser.see(".runs .badge", "held")
    browser.click("button", "Act on all matching")
    browser.see("dialog dd", "held")
    browser.choose("dialog select", "keep")
    browser.see("dialog [type=submit]", "Apply to 1 run")
    confirm(browser)
    assert Attempt(studio).send()["record"][0]["keep_for"]["target"] == "charge"


def test_a_run_with_warnings_is_marked_and_they_stay_text(browser: Browser, studio: Studio) -> None:
    studio.start_run(workflow="order")
    attempt = Attempt(studio)
    attempt.send(calls=[{"id": "a", "step": "note"}])
    attempt.send(
        warnings=[
            {"kind": "changed_value", "message": f"use `{markup('warned')}`", "step": "order.note.1", "count": 2}
        ],
        results=[{"id": "a", "attempt": 1, "changes": [{"path": "history", "items": ["private"]}]}],
        end={"output": 1},
    )

    browser.open(studio.page("/runs"))
    browser.choose("select.rare", "with warnings")
    browser.see(".chip[aria-current]", "with warnings")
    browser.see(".runs .warned", "1 warning")
    browser.click(".runs a.name", "order")
    browser.see(".warning", "2 times")
    browser.see(".warning code", markup("warned"))
    see_as_text(browser, "warned")
    browser.audit("console-warnings")
    browser.click(".warning a", "note.1")
    browser.see("#side dd", "history")

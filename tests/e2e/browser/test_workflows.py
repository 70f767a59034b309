"""The console as the author of a workflow sees it: its tabs, its first page, and a run's own calls."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from fixtures import start_worker, wait_for_tool
from kit import Node
from kit.browser import Browser


@pytest.fixture(scope="module")
def agency() -> Iterator[Node]:
    with Node() as node, start_worker(node, Path(__file__).with_name("trips_worker.py")) as worker:
        for name in ("trip", "tour", "reminded", "stay", "visit"):
            wait_for_tool(node, name, worker)
        yield node


def start(node: Node, workflow: str, **input: str) -> str:
    return node.api("POST", "/runs", {"workflow": workflow, "input": input})["run_id"]


def test_six_tabs_lead_to_the_pages_of_all_addresses(browser: Browser, agency: Node) -> None:
    tabs = {
        "Home": {"": "What needs a person", "waiting": "What needs a person"},
        "Runs": {"runs": "Runs"},
        "Workflows": {"plans": "Workflows", "schedules": "Schedules", "webhooks": "Webhooks"},
        "Threads": {"threads": "Threads"},
        "Evaluations": {"evaluations": "Evaluations"},
        "System": {"system": "System", "tools": "Tools", "tenants": "Tenants"},
    }
    for tab, pages in tabs.items():
        for address, heading in pages.items():
            browser.open(f"{agency.url}/#/{address}")
            browser.see("h1", heading)
            browser.see("#top [aria-current]", tab)
    assert browser.each("#top nav a", "firstChild.data") == list(tabs)
    browser.click("#top a", "Workflows")
    browser.see("[data-key=trip]")
    assert "plan" not in browser.text().lower()
    browser.click(".siblings a", "Schedules")
    browser.see("h1", "Schedules")
    browser.click("#top a", "New run")
    browser.see(".chip[aria-current]", "Workflow")


@pytest.mark.parametrize(
    ("workflow", "input", "step", "line"),
    [
        ("trip", {"ending": "mails"}, "mail.1", "<b>Ada has no mailbox"),
        ("trip", {"ending": "raises"}, "trip", "the dates are reversed"),
        ("tour", {}, "trip.1.mail.1", "<b>Ada has no mailbox"),
    ],
)
def test_one_click_leads_to_the_cause_and_not_to_a_caught_error(
    browser: Browser, agency: Node, workflow: str, input: dict[str, str], step: str, line: str
) -> None:
    run = start(agency, workflow, **input)
    agency.until(run, "failed")
    browser.open(f"{agency.url}/#/")
    browser.click(f".ended [data-key='{run}'] a")
    browser.see("#side .traceback", line)
    assert browser.each("#side h2") == [step]


@pytest.mark.parametrize(("ending", "done", "total"), [("returns", 1, 2), ("mails", 1, 3)])
def test_a_run_shows_and_counts_its_own_calls(
    browser: Browser, agency: Node, ending: str, done: int, total: int
) -> None:
    run = start(agency, "trip", ending=ending)
    agency.until(run, "completed", "failed")
    browser.open(f"{agency.url}/#/runs")
    browser.see(f"[data-key='{run}'] .figure", f"{done}/{total}{total - 1} failed")
    browser.click(f"[data-key='{run}'] a.name")
    browser.see(".tile", f"Calls done{done} of {total} · {total - 1} failed")
    browser.see("#timeline .chip", f"failed{total - 1}")
    browser.see("#graph .box")
    browser.see(".event")
    calls = ["trip.search.1", "trip.search.2", "trip.mail.1"][:total]
    assert browser.each(".step", "dataset.key") == browser.each("#graph [data-key]", "dataset.key") == calls
    assert ":code" not in browser.text()
    browser.click("#events a", "also internal")
    browser.see(".event", "trip:code")


def test_a_run_that_asks_is_waiting_and_its_parallel_calls_share_a_column(browser: Browser, agency: Node) -> None:
    browser.open(f"{agency.url}/#/runs")
    row = f"[data-key='{start(agency, 'reminded')}']"
    browser.see(row, "Needs approval: Book it?")
    assert browser.has(f"{row} .badge", "waiting")
    browser.click(f"{row} a.name")
    browser.until("document.querySelectorAll('#graph .box').length === 3")
    first, second, third = browser.each("#graph .box", "transform.baseVal[0].matrix.e")
    assert first != second == third
    browser.click("#top a", "Home")
    browser.see(".need", "Approvals1")
    browser.click("button", "Approve")
    browser.see(".need", "Approvals0")


def test_a_failed_undo_needs_a_person_until_it_is_checked(browser: Browser, agency: Node) -> None:
    run = start(agency, "stay")
    agency.until(run, "failed")
    browser.open(f"{agency.url}/#/")
    browser.see(".ended li", "1 step not undone")
    browser.see("#top .counter", "1")
    browser.audit("console-home")
    browser.click(".need", "Failed undos1")
    browser.see(".runs .badge", "failed undo")
    assert browser.each(".runs a.name") == ["stay"]
    browser.reload()
    browser.see("#top .counter", "1")
    browser.click(".runs a.name")
    browser.see(".callout", "the hotel takes no cancellations")
    browser.see("#side h2", "mail.1")
    shows_how_each_undo_has_ended(browser)
    browser.click("#top a", "Home")
    browser.click("button", "Mark as checked")
    browser.fill("dialog input", "cancelled by phone")
    browser.click("dialog [type=submit]")
    browser.see(".need", "Failed undos0")
    browser.until("!document.querySelector('#top .counter')")
    assert agency.api("GET", f"/runs/{run}")["outcome_checks"][0]["comment"] == "cancelled by phone"


def shows_how_each_undo_has_ended(browser: Browser) -> None:
    browser.see("#graph .box")
    for selector in ("#graph .box", ".step:not([data-key$=':undo'])"):
        assert browser.each(selector, "dataset.status") == ["completed", "undone", "undo_failed", "failed"]
    for step, ending in [("book.1", "undone"), ("book.2", "undo failed")]:
        browser.see(f"#graph [data-key='stay.{step}'] text", ending)
        browser.click("#timeline .chip", f"{ending}1")
        browser.until("document.querySelectorAll('.step').length === 1")
        browser.click(f".step[data-key='stay.{step}']", ending)
        browser.see("#side h2", step)
        assert browser.each("#side h2 ~ .badge", "lastChild.data") == [ending]
    browser.see("#side .callout", "the hotel takes no cancellations")


def test_a_completed_run_has_cleaned_up_and_undone_nothing(browser: Browser, agency: Node) -> None:
    run = start(agency, "visit")
    agency.until(run, "completed")
    shown = agency.crane("runs", "show", run)
    assert "cleaned up visit.view.1" in shown.stdout and "completed, cleaned up" in shown.stdout
    assert "not all steps were cleaned up" in shown.stderr and "undone" not in shown.stdout + shown.stderr

    browser.open(f"{agency.url}/#/")
    browser.see(".ended li", "1 step not cleaned up")
    browser.open(f"{agency.url}/#/runs/{run}")
    browser.see(".callout", "1 step cleaned up")
    browser.see("#graph [data-key='visit.view.1'] text", "cleaned up")
    assert browser.each("#graph .box", "dataset.status") == ["cleaned_up", "clean_up_failed"]
    assert "undone" not in browser.text()
    agency.crane("runs", "mark-checked", run)

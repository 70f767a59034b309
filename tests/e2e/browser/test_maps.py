"""A map on the page of its run and in the list, and the button that redoes its failures."""

from fixtures import Desk
from kit import eventually
from kit.browser import Browser
from markup import markup, see_as_text

from console import confirm

# Keeps all that the node sends from now on, also in streams.
RECORD = """
    const original = window.fetch;
    window.received = '';
    window.fetch = async (...request) => {
        const response = await original(...request);
        const keep = new WritableStream({ write: (text) => void (received += text) });
        response.clone().body?.pipeThrough(new TextDecoderStream()).pipeTo(keep).catch(() => {});
        return response;
    };
    window.stopRecording = () => ((window.fetch = original), received)"""


def start(node: Desk, workflow: str, **input: str) -> str:
    return node.api("POST", "/runs", {"workflow": workflow, "input": input})["run_id"]


def see_counts(browser: Browser, *counts: str) -> None:
    for text in counts:
        browser.see("#map .counts", text)


def test_a_map_shows_its_progress_and_a_fork_redoes_its_failures(browser: Browser, node: Desk) -> None:
    browser.open(f"{node.url}/#/runs")
    browser.see("h1", "Runs")
    browser.run(RECORD)
    run = start(node, "documents", batch="monday", text=markup("item"))
    eventually(lambda: node.api("GET", f"/runs/{run}").get("maps"))
    browser.open(f"{node.url}/#/runs/{run}")
    see_counts(browser, "19 done", "4 failed", "1 running")
    # The node says "running" too, until the function has left its worker.
    node.until(run, "waiting")
    browser.open(f"{node.url}/#/runs")
    browser.see(f".runs [data-key='{run}'] .badge")
    assert browser.each(f".runs [data-key='{run}'] .badge", "lastChild.data") == ["running"]
    assert not browser.has(f".runs [data-key='{run}']", "Waits")
    browser.click(f".runs [data-key='{run}'] .name")
    browser.see("#map")
    assert browser.each(".title [role=status] .badge", "lastChild.data") == ["running"]
    browser.see("#map [role=progressbar][aria-valuenow='23'][aria-valuemax='24']")
    browser.see("#map .tile", "Cost$0.00")
    browser.see(".causes li", "3 items")
    browser.see(".causes li", "Item 3: ValueError: page 3 is empty")
    for place in (".causes li", ".items td a", ".items td .error"):
        browser.see(place, markup("item"))
    see_as_text(browser, "item")
    assert not browser.has("button", "Redo")
    browser.audit("map")

    assert browser.each(".items .index") == [str(index) for index in range(10)]
    browser.click(".items a", "Next items")
    browser.see(".items .index", "19")
    browser.click(".causes a", "3 items")
    browser.until("[...document.querySelectorAll('.items .index')].map((one) => one.textContent) == '3,13,23'")
    browser.click(".items .chip", "running")
    browser.click(".items td a", " 22")
    browser.click(".run-head a", "Item 22 of a map in documents")
    see_counts(browser, "1 running")
    [waiting] = node.api("GET", f"/runs/{run}/items?status=running")["items"]
    node.api("POST", f"/runs/{waiting['run_id']}/signals/go", {})
    see_counts(browser, "20 done", "4 failed")
    browser.see("#events .event", "run completed")
    received = browser.run("return stopRecording()")
    assert "map_set" in received and "item_started" not in received and "item_completed" not in received

    browser.open(f"{node.url}/#/runs")
    browser.see(f".runs [data-key='{run}'] .figure", "20/244 failed")
    browser.click(f".runs [data-key='{run}'] .name")
    (node.folder / "monday is repaired").touch()
    browser.click("#map button", "Redo 4 failed items")
    browser.choose("dialog select", "load")
    browser.see("dialog [role=status]", "Keeps 20 items and runs 4")
    confirm(browser)
    see_counts(browser, "24 done", "0 failed", "20 kept")
    browser.see("#result", "24")


def test_the_retry_of_a_failed_map_asks_before_it_repeats_a_payment(browser: Browser, node: Desk) -> None:
    run = start(node, "payouts", batch="friday")
    payments = node.folder / "friday payments"
    browser.open(f"{node.url}/#/runs/{run}")
    see_counts(browser, "1 done", "1 failed", "2 pending")
    browser.click("#map button", "Redo 1 failed item")
    assert not browser.has("button", "Retry unfinished steps")
    (node.folder / "friday is repaired").touch()
    browser.click("dialog [type=submit]")
    browser.see("dialog .effect dd", "KeyError")
    assert payments.read_text().split() == ["0", "1"]
    browser.choose("dialog select:invalid", "repeat")
    confirm(browser)
    see_counts(browser, "4 done", "0 failed")
    assert payments.read_text().split() == ["0", "1", "1", "2", "3"]


def test_a_run_that_has_failed_after_its_map_redoes_the_tolerated_failures(browser: Browser, node: Desk) -> None:
    run = node.until(start(node, "all_or_nothing", batch="sunday"), "failed")["run_id"]
    browser.open(f"{node.url}/#/runs?plan=all_or_nothing&by=error")
    browser.see(".breakdown td", "a document is missing")
    browser.open(f"{node.url}/#/runs/{run}")
    browser.see("button", "Retry unfinished steps")
    (node.folder / "sunday is repaired").touch()
    browser.click("#map button", "Redo 1 failed item")
    browser.see("dialog select", "its first step")
    confirm(browser)
    see_counts(browser, "4 done", "0 failed")
    browser.see(".title [role=status]", "completed")


def test_a_map_leads_to_the_item_that_asks_and_to_failures_further_down(browser: Browser, node: Desk) -> None:
    run = start(node, "shelves")
    browser.open(f"{node.url}/#/runs/{run}")
    browser.see(".items td .error", "1 failed inside")
    browser.click("#map .counts a", "1 waiting for a person")
    browser.until("[...document.querySelectorAll('.items .index')].map((one) => one.textContent) == '1'")
    browser.see(".items .badge", "needs approval")
    browser.see("#map .tile", "Time left–")
    browser.see(".title [role=status]", "waiting")
    browser.audit("map that asks")
    browser.click(".items td a")
    browser.click("button", "Approve")

    node.until(run, "completed")
    browser.open(f"{node.url}/#/runs?plan=shelves&by=plan")
    browser.see(".breakdown td", "2 failed calls")
    browser.see(f".runs [data-key='{run}'] .figure", "2 failed inside")
    browser.open(f"{node.url}/#/runs/{run}")
    browser.see(".callout", "2 items failed inside")
    browser.click(".callout a", "Show a run")
    see_counts(browser, "1 failed")

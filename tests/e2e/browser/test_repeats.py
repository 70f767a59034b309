"""The console asks before it repeats a call that has raised after its effect."""

import pytest
from kit import eventually
from kit.browser import Browser
from payments import Office


def failed(office: Office, claim: str, **labels: str) -> str:
    return office.until(office.claim("careless", claim, **labels), "failed")["run_id"]


def see_the_call(browser: Browser, office: Office, claim: str, payments: int = 1) -> None:
    for text in (claim, "70000", "KeyError"):
        browser.see("dialog .effect dd", text)
    assert len(office.payments(claim)) == payments


def confirm(browser: Browser, office: Office, claim: str, payments: int = 2) -> None:
    browser.click("dialog .consent input")
    browser.click("dialog [type=submit]")
    eventually(lambda: len(office.payments(claim)) == payments)


def test_a_retry_asks_each_time(browser: Browser, office: Office) -> None:
    run = failed(office, "parking")
    browser.open(office.page(f"runs/{run}"))
    browser.click("button", "Retry unfinished steps")
    see_the_call(browser, office, "parking")
    browser.see("#side dd", "KeyError")
    shown = browser.run("return [...document.querySelectorAll('.reference')].map((one) => one.textContent)")
    assert set(shown) == set(office.payments("parking"))
    browser.audit("retry")
    browser.choose("dialog select:invalid", "repeat")
    office.api("POST", f"/runs/{run}/retry", {})
    office.until(run, "failed")
    browser.click("dialog [type=submit]")
    browser.see("dialog [role=alert]", "The run has changed")
    browser.click("dialog button", "Close")

    browser.click("button", "Retry unfinished steps")
    see_the_call(browser, office, "parking", 2)
    browser.choose("dialog select", "assume")
    browser.fill("dialog textarea", '"receipt 7"')
    browser.click("dialog [type=submit]")
    assert (office.until(run, "completed")["result"], len(office.payments("parking"))) == ("receipt 7", 2)


def test_a_fork_asks(browser: Browser, office: Office) -> None:
    browser.open(office.page(f"runs/{failed(office, 'ferry')}"))
    browser.click("button", "Fork…")
    browser.click("dialog [type=submit]")
    browser.see("dialog [role=alert]", "No fork was started")
    see_the_call(browser, office, "ferry")
    confirm(browser, office, "ferry")


def test_a_retry_and_a_new_run_ask_for_the_call_of_a_child(browser: Browser, office: Office) -> None:
    step = {"id": "a", "for_each": [1], "child_runs": True, "tool": "wire", "input": {"claim": "toll", "cents": 70000}}
    run = office.until(office.api("POST", "/runs", {"plan": {"steps": [step]}})["run_id"], "failed")["run_id"]
    browser.open(office.page(f"runs/{run}"))
    browser.click("button", "Retry unfinished steps")
    see_the_call(browser, office, "toll")
    assert not browser.has("dialog select", "It is done")
    browser.choose("dialog select", "repeat")
    browser.click("dialog [type=submit]")
    eventually(lambda: len(office.payments("toll")) == 2)
    office.until(run, "failed")

    browser.click("a", "Run again")
    browser.click("button", "Start run")
    see_the_call(browser, office, "toll", 2)
    confirm(browser, office, "toll", 3)


def test_a_retry_of_chosen_runs_asks(browser: Browser, office: Office) -> None:
    failed(office, "fuel")
    browser.open(office.page("runs?label=claim%3Dfuel"))
    browser.click(".head [type=checkbox]")
    browser.click("button", "Retry 1 run…")
    browser.click("dialog [type=submit]")
    see_the_call(browser, office, "fuel")
    confirm(browser, office, "fuel")


def test_a_retry_of_all_leaves_out_what_nobody_has_confirmed(browser: Browser, office: Office) -> None:
    def choose_the_retry() -> None:
        browser.open(office.page("runs?label=claim%3Dvisa"))
        browser.click("button", "Act on all matching")
        browser.choose("dialog select", "retry")
        see_the_call(browser, office, "visa")

    failed(office, "visa")
    choose_the_retry()
    browser.audit("retry-all")
    browser.click("dialog [type=submit]")
    browser.see("#result", '"succeeded": 0')
    choose_the_retry()
    confirm(browser, office, "visa")


@pytest.mark.long
def test_sending_an_event_again_asks_for_the_call_of_its_handler(browser: Browser, office: Office) -> None:
    step = {"id": "a", "tool": "wire", "input": {"claim": "bonus", "cents": 70000}}
    office.api("PUT", "/plans/bonus", {"steps": [step]})
    office.api("PUT", "/subscriptions/bonus", {"events": ["run.completed"], "plan": "bonus", "labels": {"due": "yes"}})
    office.api("POST", "/runs", {"plan": {"steps": [{"id": "a", "tool": "echo"}]}, "labels": {"due": "yes"}})
    browser.open(office.page("webhooks?subscription=bonus"))
    browser.click("button", "Send again")
    see_the_call(browser, office, "bonus")


@pytest.mark.long
def test_a_user_of_one_tenant_cannot_retry_and_is_asked_before_a_new_run(browser: Browser, office: Office) -> None:
    run = failed(office, "books", customer="acme")
    browser.open(office.page(f"runs/{run}", "acme"))
    browser.click("button", "Retry unfinished steps")
    browser.see("#notice", "careless.pay_once.1 is in doubt")
    browser.see("#notice", "ask an operator")
    assert not browser.has("dialog")
    assert (office.api("GET", f"/runs/{run}")["status"], len(office.payments("books"))) == ("failed", 1)
    browser.click("a", "Run again")
    browser.click("button", "Start run")
    see_the_call(browser, office, "books")
    confirm(browser, office, "books")


@pytest.mark.long
def test_a_failed_undo_is_repeated_only_after_a_confirmation(browser: Browser, office: Office) -> None:
    steps = [
        {"id": "a", "tool": "echo", "undo": {"tool": "wire", "input": {"claim": "deposit", "cents": 70000}}},
        {"id": "b", "tool": "fail", "input": {"kind": "permanent"}, "depends_on": ["a"]},
    ]
    run = office.api("POST", "/runs", {"plan": {"steps": steps}})["run_id"]
    browser.open(office.page(f"runs/{run}"))
    browser.click("button", "Repeat failed undos")
    see_the_call(browser, office, "deposit")
    confirm(browser, office, "deposit")

"""Calls in doubt, in the inbox and on a run's page."""

import pytest
from kit import bearer, eventually
from kit.browser import Browser
from payments import Office, token

from console import NOWHERE


def test_each_answer_in_the_inbox_settles_its_call(browser: Browser, office: Office) -> None:
    runs = {claim: office.claim("settle", claim, team="travel") for claim in ("hotel", "train", "taxi")}
    cards = {claim: f"[data-key^='{office.question(run)['run_id']}']" for claim, run in runs.items()}
    browser.open(office.page("waiting?label=team%3Dtravel"))
    for text in ("70000", *office.payments("hotel"), "the bank has closed the connection"):
        browser.see(f"{cards['hotel']} dd", text)
    assert not browser.has("article :is(.primary, [aria-keyshortcuts])")
    browser.see(".need", "Calls in doubt3")
    browser.audit("doubts")

    browser.click(f"{cards['hotel']} button", "Assume")
    browser.click("dialog [type=submit]")
    browser.see("dialog [role=alert]", "Enter the output")
    browser.fill("dialog textarea", '"receipt 7"')
    browser.click("dialog [type=submit]")
    browser.see(cards["hotel"], "Assumed to be done by admin")
    for claim, verb, ending in [("train", "Repeat", "A repeat was ordered"), ("taxi", "Fail", "Settled as failed")]:
        browser.until("!document.querySelector('dialog')")
        browser.click(f"{cards[claim]} button", verb)
        browser.click("dialog .consent :invalid")
        browser.click("dialog [type=submit]")
        browser.see(cards[claim], ending)
    ends = [office.until(run, "completed", "failed").get("result") for run in runs.values()]
    assert ends == ["receipt 7", "paid again", None]
    assert [len(office.payments(claim)) for claim in runs] == [1, 2, 1]


def test_another_look_reconciles_the_call(browser: Browser, office: Office) -> None:
    run = office.claim("settle", "flight")
    browser.open(office.page(f"runs/{run}?step=settle.pay.1"))
    browser.see(".step", "in doubt")
    office.question(run)
    browser.see(".event", "outcome asked")
    browser.see(".question dd", "70000")
    browser.until("!document.body.innerText.includes('is looking the call up')")
    assert "next attempt" not in browser.text().lower()
    browser.audit("doubt-of-a-run")
    (office.folder / "flight is listed").touch()
    browser.click("button", "Look again")
    for selector, text in [(".step", "reconciled"), (".event", "reconciled"), ("#side dd", "Reconciled")]:
        browser.see(selector, text)
    assert (office.until(run, "completed")["result"], len(office.payments("flight"))) == ("found", 1)


def test_an_old_dialog_does_not_settle_the_next_attempt(browser: Browser, office: Office) -> None:
    def lose_an_answer() -> str:
        poll = {"session": "s", "tools": ["post"], "wait": "2s"}
        [task] = eventually(lambda: office.api("POST", "/work", poll)["tasks"])
        office.api("POST", "/work", {"release": [task["task"]]})
        return task["task"]

    office.api("PUT", "/tools/post", {"reconcile": "ask", "timeout": "5m", "lease": "5m"})
    steps = [{"id": "a", "tool": "post", "input": {"args": ["<b>Ada", 5]}}]
    run = office.api("POST", "/runs", {"plan": {"steps": steps}})["run_id"]
    late = {"task": lose_an_answer(), "error": {"kind": "transient", "message": "<b>busy"}}
    office.api("POST", "/work", {"results": [late]})
    browser.open(office.page(f"runs/{run}"))
    browser.see(".question .late", "<b>busy")
    browser.see(".question .named div", "argument 1<b>Ada")
    assert not browser.has("button", "Look again")
    browser.click("button", "Repeat the call")
    browser.click("dialog .consent input")
    office.api("POST", f"/runs/{run}/steps/a/answer", {"outcome": "repeat"})
    lose_an_answer()
    browser.see(".question[data-key$='/2']")
    browser.click("dialog [type=submit]")
    browser.until("!document.querySelector('dialog [aria-busy]')")
    assert office.api("GET", f"/runs/{run}/steps/a")["in_doubt"]["attempt"] == 2


def test_a_cancelled_run_keeps_its_undos_until_a_person_runs_them(browser: Browser, office: Office) -> None:
    run = office.claim("settle", "dinner")
    office.question(run)
    browser.open(office.page("runs?label=claim%3Ddinner"))
    browser.see(".runs .badge", "in doubt")
    assert not browser.has(".runs .badge", "unknown outcome")
    browser.open(f"{office.url}/#{NOWHERE}")
    office.api("DELETE", f"/runs/{run}")
    office.until(run, "cancelled")
    browser.open(office.page("runs?label=claim%3Ddinner&unknown_outcomes=true"))
    browser.see(".runs .badge", "undos kept back")
    assert browser.has(".runs .badge", "unknown outcome") and not browser.has(".runs .badge", "in doubt")
    browser.click(".runs a.name")
    browser.click("button", "Run the undos…")
    browser.see("dialog dd", "dinner")
    assert not browser.has(".question") and not (office.folder / "dinner is released").exists()
    browser.click("dialog .consent :invalid")
    browser.click("dialog [type=submit]")
    browser.see(".callout", "1 step undone")
    assert (office.folder / "dinner is released").exists()

    # The outcome is still unknown after a person has checked it, and the form stays filled at the plain address.
    office.until(run, "cancelled")
    office.crane("runs", "mark-checked", run)
    browser.click("a", "Run again")
    browser.see("button", "Start run")
    browser.click("#top a", "New run")
    browser.click("button", "Start run")
    browser.see("dialog .effect dd", "dinner")
    assert len(office.payments("dinner")) == 1


def test_home_settles_the_call_of_a_cancelled_run(browser: Browser, office: Office) -> None:
    run = office.claim("settle", "supper")
    office.question(run)
    office.api("DELETE", f"/runs/{run}")
    office.until(run, "cancelled")
    browser.open(office.page("waiting?label=claim%3Dsupper"))
    browser.see(".question .note", "has ended in doubt")
    assert not browser.has("button", "Repeat")
    browser.click(".question button", "Fail")
    browser.click("dialog .consent :invalid")
    browser.click("dialog [type=submit]")
    browser.see("article", "Settled as failed by admin")
    eventually((office.folder / "supper is released").exists)


def test_the_dialog_of_a_fork_shows_what_a_look_up_has_found_since_the_end(browser: Browser, office: Office) -> None:
    run = office.claim("settle", "brunch")
    office.question(run)
    office.api("DELETE", f"/runs/{run}")
    office.until(run, "cancelled")
    (office.folder / "brunch is listed").touch()
    office.api("POST", f"/runs/{run}/steps/settle.pay.1/try-now")
    eventually(lambda: office.api("GET", f"/runs/{run}").get("found_results"))
    browser.open(office.page(f"runs/{run}"))
    browser.click("button", "Fork…")
    browser.see("dialog .effect p", 'has found "found"')


def test_home_shows_an_ended_call_once_and_marks_its_run(browser: Browser, office: Office) -> None:
    office.api("PUT", "/tools/wire", {"idempotent": False})
    request = {"plan": {"steps": [{"id": "a", "tool": "wire"}]}, "labels": {"claim": "tea"}}
    run = office.api("POST", "/runs", request)["run_id"]
    [task] = office.api("POST", "/work", {"session": "wire", "tools": ["wire"], "slots": 1, "wait": "30s"})["tasks"]
    office.api("POST", "/work", {"release": [task["task"]]})
    office.until(run, "failed")
    browser.open(office.page("waiting?label=claim%3Dtea"))
    browser.see(".need", "Calls in doubt1")
    browser.see(".need", "Failed undos0")
    browser.click(".question button", "Mark run as checked")
    browser.fill("dialog input", "put right by hand")
    assert not browser.has(".ended h2", "Unknown outcomes") and not browser.has(".need", "Unknown outcomes")
    browser.click("dialog [type=submit]")
    browser.see(".need", "Calls in doubt0")


def test_an_answer_for_all_needs_a_confirmation(browser: Browser, office: Office) -> None:
    run = office.claim("settle", "lunch")
    office.question(run)
    browser.open(office.page("runs?label=claim%3Dlunch&waiting_for=outcome"))
    browser.see(".runs .note", "A call is in doubt")
    browser.click("button", "Act on all matching")
    browser.choose("dialog select", "fail")
    browser.see("dialog .effect dd", "70000")
    browser.see("dialog .effect dt", "Last look-up")
    assert not browser.has("dialog", "Held runs")
    browser.click("dialog [type=submit]")
    browser.see("dialog [role=alert]", "Check the calls first")
    browser.click("dialog .consent input")
    browser.click("dialog [type=submit]")
    office.until(run, "failed")


def test_the_node_takes_no_answer_from_an_operator_of_one_tenant(office: Office) -> None:
    def status(route: str, body: object) -> int:
        return office.ask("POST", f"/runs/{run}/{route}", body, bearer(token("acme"))).status

    run = office.claim("settle", "rent", customer="acme")
    office.question(run)
    for answer in ({"outcome": "repeat"}, {"outcome": "assume", "output": 1}, {"outcome": "fail"}):
        assert status("steps/settle.pay.1/answer", answer) == 403
        assert status("steps/settle.pay.1/answer", {**answer, "approved": True}) == 422
    office.api("DELETE", f"/runs/{run}")
    office.until(run, "cancelled")
    assert (status("retry", {}), len(office.payments("rent"))) == (403, 1)
    for answer in ({"outcome": "assume", "output": 1}, {"outcome": "fail"}):
        assert status("steps/settle.pay.1/answer", answer) == 403

    asking = {"plan": {"steps": [{"id": "a", "wait": {"ask": "How was it?"}}]}, "labels": {"customer": "acme"}}
    run = office.until(office.api("POST", "/runs", asking)["run_id"], "waiting")["run_id"]
    assert status("steps/a/answer", {"outcome": "fail"}) == 200


@pytest.mark.long
@pytest.mark.parametrize(("who", "reason"), [("reader", "the role operate"), ("acme", "the whole installation")])
def test_only_an_operator_is_offered_the_answers(browser: Browser, office: Office, who: str, reason: str) -> None:
    run = office.claim("settle", who, customer="acme")
    office.question(run)
    browser.open(office.page("waiting?kind=outcome", who))
    browser.see(".question .note", reason)
    assert not browser.has("button", "Repeat")
    answer = office.ask("POST", f"/runs/{run}/steps/settle.pay.1/answer", {"outcome": "fail"}, bearer(token(who)))
    assert answer.status == 403


@pytest.mark.long
def test_a_fork_and_a_new_run_ask_while_a_call_is_in_doubt(browser: Browser, office: Office) -> None:
    run = office.claim("settle", "coffee")
    office.question(run)
    browser.open(office.page(f"runs/{run}"))
    browser.click("button", "Fork…")
    browser.see("dialog .effect dd", "coffee")
    browser.click("dialog button", "Close")
    browser.click("a", "Run again")
    browser.click("button", "Start run")
    browser.see("dialog .effect dd", "coffee")
    assert len(office.payments("coffee")) == 1

"""What an approver sees, and the console of the role approve."""

import json

from fixtures import Desk
from kit import bearer
from kit.browser import Browser
from payments import Office, token
from test_files import png

REFUSED = (
    "return performance.getEntriesByType('resource').filter((one) => one.responseStatus === 403).map((one) => one.name)"
)


def expense(office: Office, purpose: str) -> str:
    (office.folder / "receipt.png").write_bytes(png(180, 240))
    input = {"purpose": purpose, "receipt": json.loads(office.crane("files", "put", "receipt.png").stdout)}
    return office.api("POST", "/runs", {"workflow": "expense", "input": input, "on_behalf_of": "Ada"})["run_id"]


def test_a_plain_approval_shows_neither_json_nor_a_stream(browser: Browser, node: Desk) -> None:
    claim = {"who": {"name": "<b>Ben\u202e\b"}, "id": 2**53 + 1, "urgent": False, "cents": 0, "items": ["tea", None]}
    run = node.api("POST", "/runs", {"workflow": "file_claim", "input": {"claim": claim}, "labels": {"of": "ben"}})
    browser.open(f"{node.url}/#/waiting?label=of%3Dben")
    browser.see(".asked", "Approve this call of insert_claim?")
    for row in (r"name<b>Ben\u202e\u0008", "id9007199254740993", "urgentno", "cents0", "1.tea", "2.none"):
        browser.see(".named div", row)
    browser.click("summary", "What led here")
    answer = node.api("GET", f"/runs/{run['run_id']}/steps/file_claim.model.1/messages")[-1]["text"]
    browser.see(".history li", answer[:40])
    assert not any(raw in browser.text() for raw in ("{", "data:"))
    browser.audit("approval")
    browser.click("button", "Approve")
    node.until(run["run_id"], "completed")


def test_the_role_approve_has_only_an_inbox(browser: Browser, office: Office) -> None:
    office.api("POST", "/runs", {"plan": {"steps": [{"id": "a", "wait": {"approval": "Not for finance"}}]}})
    first = expense(office, "Two nights in Lisbon")
    # The page's list of requests must have only those of this role.
    browser.open("about:blank")
    browser.open(office.page(f"runs/{first}", "grace"))
    for text in ("Pay 700.00 EUR for this claim?", "Lisbon", "expires in 3 d", "Excluded from deciding", "Ada"):
        browser.see("article", text)
    browser.until("document.querySelector('article img').naturalWidth === 180")
    assert not browser.has("nav, main a, summary") and not browser.has("main", "Not for finance")
    browser.audit("approver")

    second, third = expense(office, "A taxi"), expense(office, "A dinner")
    browser.show("light", 390)
    assert browser.run(
        "return [...document.querySelectorAll('.answers button')].every((one) => one.offsetHeight >= 44)"
    )
    browser.click("button", "Approve")
    browser.see("article .badge", "Approved")
    browser.click(f"[data-key^='{second}'] button", "Reject")
    browser.see("dialog dd", "A taxi")
    browser.fill("dialog input", "Too much")
    browser.audit("approver-rejects")
    browser.see(f"[data-key^='{third}']")
    office.api("POST", f"/runs/{third}/steps/expense.refund.1/approve", {}, bearer(token("grace")))
    browser.click("dialog [type=submit]")
    browser.see("article .badge", "Rejected · Too much")
    browser.see(f"[data-key^='{third}']", "No longer waiting")
    office.until(first, "completed")
    assert "Too much" in office.until(second, "failed")["error"]
    assert browser.run(REFUSED) == []


def test_an_excluded_person_is_named_and_gets_no_buttons_also_after_run_again(browser: Browser, office: Office) -> None:
    run = expense(office, "A conference")
    browser.open(office.page(f"runs/{run}"))
    browser.see(".question .note", "Ada")
    browser.see(".note", "on behalf of Ada")
    office.api("DELETE", f"/runs/{run}")
    browser.click("a", "Run again")
    browser.click("button", "Start run")
    browser.see(".question .note", "Ada")
    again = browser.run("return document.querySelector('.question').dataset.key").partition("/")[0]
    browser.open("about:blank")
    browser.open(office.page("waiting", "ada"))
    browser.see("article", "You are excluded")
    assert not browser.has("button", "Approve")
    office.api("DELETE", f"/runs/{again}")

"""The console's pages for threads, on a node with tenants and tokens."""

from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote, urlencode

import pytest
from crane.sync import Client
from fixtures import example_model, start_worker, wait_for_tool
from kit import Node, token_hash
from kit.browser import Browser

from console import confirm

MARKUP = "'><img src=x onerror=alert(1) id=planted>"
TENANT = "acme & co"


class Site(Node):
    """Each token is the name of its role."""

    def say(self, key: str, text: str, **options: str) -> str:
        message = {"workflow": "desk", "input": {"chat": key, "text": text}, "labels": {"customer": TENANT}}
        return self.api("POST", "/runs", message | options)["run_id"]

    def page(self, key: str, role: str = "admin") -> str:
        return f"{self.url}/#/threads/desk?{urlencode({'key': key, 'tenant': TENANT, 'token': role}, quote_via=quote)}"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("threads")
    with example_model() as model:
        tokens = [
            f'{role} = {{ hash = "{token_hash(role)}", role = "{role}" }}' for role in ("read", "operate", "admin")
        ]
        settings = f"""
            tenants.label = "customer"
            api.tokens = {{ {", ".join(tokens)} }}
            models.m = {{ wire = "openai", url = "{model}/v1", model = "m", price = {{ input = 3, output = 15 }} }}
        """
        script = Path(__file__).with_name("thread_worker.py")
        with Site(folder, settings, token="admin") as site, start_worker(site, script) as worker:
            wait_for_tool(site, "desk", worker)
            yield site


def test_a_thread_reads_as_a_live_conversation(browser: Browser, site: Site) -> None:
    key = f"{MARKUP}/../?a=1&b#%41\u202e"
    first = site.say(key, f"Hello {MARKUP}")
    site.until(first, "completed")
    Client(site.url, "admin").score(first, "helpful", 1)
    browser.open(f"{site.url}/#/threads?token=admin")
    browser.see("td", f"tenant {TENANT}")
    browser.audit("console-threads")
    browser.click("a.name", MARKUP)
    browser.see("h1", r"%41\u202e")
    for selector, text in [(".sent", MARKUP), (".markdown strong", "Noted:"), (".turn", "$0.0"), (".score", "helpful")]:
        browser.see(selector, text)

    gathering = site.say(key, "Gather these")
    browser.see(".running .callout", "Gathers messages")
    joined = site.say(key, "the blue one")
    browser.see(f"[data-key='{gathering}'] .sent", "joined this turn")
    browser.see(f"[data-key='{gathering}'] .replied", "Gather these and the blue one")
    browser.see(f"[data-key='{gathering}'] .replied a", "Turns 2 and 3")
    site.say(key, f"Fail {MARKUP}")
    browser.see(".turn .callout", f"Fail {MARKUP}")
    site.say(key, f"Refund {MARKUP}")
    waiting, delayed = site.say(key, "Anybody there?"), site.say(key, "Still happy?", delay="3d")
    for selector, text in [(".question", MARKUP), (".queued", "waits for turn 5"), (".queued", "due in 3 d")]:
        browser.see(selector, text)
    browser.see("#state pre", MARKUP)
    assert browser.run("return document.querySelector('#planted')") is None
    browser.audit("console-thread")

    for run, text, event in [
        (joined, "has joined a turn", "run joined"),
        (delayed, "Delayed · due in 3 d", "run delayed"),
        (waiting, "Needs approval: Refund", "of desk"),
    ]:
        browser.click(f".turn a[href$='{run}']")
        browser.see(".callout", text)
        browser.see(".event", event)
        if run == joined:
            browser.audit("console-joined")
        browser.click(".of-thread", MARKUP)
    browser.click(".question button", "Approve")
    browser.see("#state pre", "Anybody there?")
    browser.see(".title", "idle")


def test_roles_stop_replace_and_erase(browser: Browser, site: Site) -> None:
    _, cancelled, later = [site.say("ada", text) for text in ("Refund it", "Oops", "Refund more")]
    delayed = site.say("ada", "Later", delay="1h")
    for role, offered in [("read", []), ("operate", ["Stop…", "Replace state…", "Cancel…"])]:
        browser.open("about:blank")
        browser.open(site.page("ada", role))
        browser.see(".queued", "Later")
        buttons = browser.run("return [...document.querySelectorAll('main button')].map((one) => one.textContent)")
        assert [text for text in ("Stop…", "Replace state…", "Cancel…", "Erase…") if text in buttons] == offered

    browser.click(f"[data-key='{cancelled}'] button", "Cancel…")
    confirm(browser)
    browser.see(f"[data-key='{cancelled}'] .callout", "interrupted")

    # The dialog is about the turn that ran when it was opened.
    browser.click("button", "Stop…")
    browser.click(".question button", "Approve")
    browser.see(".question", "Refund more")
    confirm(browser)
    assert site.api("GET", f"/runs/{later}")["status"] in ("running", "waiting")
    browser.click("button", "Stop…")
    browser.click("dialog [type=checkbox]")
    confirm(browser)
    site.until(later, "cancelled")
    site.until(delayed, "cancelled")

    browser.click("button", "Replace state…")
    browser.fill("dialog textarea", "[")
    browser.click("dialog [type=submit]")
    browser.see("dialog .error", "invalid JSON")
    browser.fill("dialog textarea", '["trimmed", 9007199254740993]')
    confirm(browser)
    browser.see("#state pre", "9007199254740993")
    browser.see(".turn", "Replace the state")

    browser.open("about:blank")
    browser.open(site.page("ada"))
    browser.click("button", "Erase…")
    confirm(browser)
    browser.see(".title", "completed")
    browser.open(site.page("ada"))
    browser.see(".empty", "No turns")


def test_a_long_thread_has_pages(browser: Browser, site: Site) -> None:
    site.until([site.say("long", f"Line {number}.") for number in range(1, 32)][-1], "completed")
    browser.open(f"{site.url}/#/threads?name=desk&token=read")
    browser.click("button", "Open by key…")
    browser.fill("dialog [name=key]", "long")
    browser.fill("dialog [name=tenant]", TENANT)
    confirm(browser)
    browser.see(".turn", "Line 31.")
    last = "document.querySelector('.turn:last-child').getBoundingClientRect()"
    assert browser.run(f"return {last}.bottom <= conversation.getBoundingClientRect().bottom")
    browser.click("a", "Earlier turns")
    browser.see(".turn:only-child", "Line 1.")
    browser.click("a", "Latest turns")
    browser.see(".turn", "Line 31.")

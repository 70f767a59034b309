"""The console's pages for tenants, caps, deliveries and refused hooks, and approvals that name their approvers."""

import os
import runpy
import subprocess
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from typing import ClassVar

import pytest
from chromium import Browser, eventually
from crane.sync import Client
from programs import ROOT, Node, Process, fetch, serving

ECHO = {"id": "a", "tool": "echo", "input": {}}
ADMIN, CLERK = "the-token-of-the-admin", "the-token-of-the-clerk"
MARKUP = "<img src=x>"


class Site:
    def __init__(self, url: str) -> None:
        self.url, self.client = url, Client(url, ADMIN)

    def page(self, name: str, token: str = ADMIN) -> str:
        return f"{self.url}/#/{name}?token={token}"


def digest(token: str) -> str:
    printed = subprocess.check_output([os.environ["CRANE_BIN"], "config", "token", "--stdin"], input=token, text=True)
    return "blake3:" + printed.partition("blake3:")[2][:64]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("customers")
    with serving(runpy.run_path(str(ROOT / "examples/chat/fake_model.py"))["Model"]) as model:
        (folder / "crane.toml").write_text(f"""
            tenants.label = "customer"
            tools.http.allow = ["127.0.0.1"]
            secrets.SHOP = {{ file = "crane.toml", hooks = ["order"] }}
            api.tokens.admin = {{ hash = "{digest(ADMIN)}", role = "admin" }}
            api.tokens.clerk = {{ hash = "{digest(CLERK)}", role = "submit", groups = ["finance"] }}
            [models.smart]
            wire = "openai"
            url = "{model}/v1"
            model = "smart"
            price = {{ input = 3000, output = 15000 }}
        """)
        node = Process(folder, os.environ["CRANE_BIN"], "serve", "--listen", "127.0.0.1:0")
        try:
            yield Site(node.printed(r"http://127\.0\.0\.1:\d+"))
        finally:
            node.stop()


def test_tenants_show_load_cost_and_the_cap_that_holds_them(browser: Browser, site: Site) -> None:
    client = site.client
    client.put_cap("smart", on="model:smart", per="tenant", rate="1/1h")
    client.put_cap("partner", on="http:partner.example", parallel=20, rate="500/1m")
    ask = [{"id": "ask", "tool": "llm", "input": {"prompt": "Hi"}}]
    for name in ("acme", "globex"):
        assert client.submit(ask, labels={"customer": name}, wait=60).status == "completed"
    held = [client.submit(ask, labels={"customer": "acme"}) for _ in range(3)]

    browser.open(site.page("tenants"))
    browser.see("tbody tr:first-child", "3 waiting")
    browser.see("tbody tr:first-child [data-head='Cost today']", "$0.")
    browser.see("[data-head='Held back']", "1 tenant")
    browser.click("tbody tr:first-child button", "Change")
    browser.fill("dialog input", "3")
    browser.click("dialog [type=submit]")
    browser.see("tbody tr:first-child [data-head=Weight]", "3")
    assert client.tenant("acme").weight == 3
    browser.audit("console-tenants")

    browser.click("td a", "acme")
    browser.until("document.querySelectorAll('.runs a.name').length === 4")
    requests = browser.run("return performance.getEntriesByType('resource').map(({ name }) => name)")
    assert {name.endswith("&total=false") for name in requests if "/runs?view=summary&limit=50" in name} == {True}
    browser.open(f"{site.url}/#/runs/{held[0].run_id}")
    browser.see(".callout", 'the cap "smart"')

    client.put_tenant(MARKUP, weight=2)
    browser.open(f"{site.url}/#/tenants?name={MARKUP}")
    browser.see("tbody tr:only-child a", MARKUP)


def test_without_tenants_the_page_names_the_setting(browser: Browser, node: Node) -> None:
    browser.open(f"{node.url}/#/tenants")
    browser.see(".empty", "[tenants] label")
    browser.see(".empty", "No caps")


class Receiver(BaseHTTPRequestHandler):
    status: ClassVar[int] = 503

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(self.status)
        self.end_headers()


def test_deliveries_and_refused_hooks_show_their_reasons(browser: Browser, site: Site) -> None:
    client = site.client
    client.put_plan("order", {"hook": {"verify": "github", "secrets": ["SHOP"]}, "steps": [ECHO]})
    assert fetch(f"{site.url}/hooks/order", {}, **{"x-hub-signature-256": "sha256=" + "0" * 64})[0] == 401
    with serving(Receiver) as url:
        client.put_subscription("shop", url=f"{url}/crane", events=["run.completed"], labels={"team": "shop"})
        client.submit([ECHO], labels={"team": "shop"})
        browser.open(site.page("webhooks"))
        browser.see("[data-head=Reason]", "bad signature")
        browser.click("button", "Send a test")
        for state in ("retrying", "failed"):
            browser.see("[data-head=State] :has(> .error) .badge", state)
        browser.see("[data-head=State] .error", "503")
        browser.audit("console-webhooks")

        Receiver.status = 204
        browser.click("button", "Send again")
        # The second attempt may come by itself first.
        press = "[...document.querySelectorAll('button')].find((one) => one.textContent === 'Try now')?.click()"
        browser.until(f"({press}, document.querySelectorAll('[data-head=State] .error').length === 0)")
        eventually(lambda: len(client.list(labels={"subscription": "shop"}, status="completed")) == 2)
        browser.see("[data-head=State]", "delivered")


def test_only_a_member_of_the_approvers_gets_the_buttons(browser: Browser, site: Site) -> None:
    run = site.client.submit([{"id": "ok", "wait": {"approval": "Refund?", "approvers": {"groups": ["finance"]}}}])
    browser.open(site.page("waiting"))
    browser.see(".question .note", "Only members of finance")
    assert not browser.run("return document.querySelector('.question button.primary')")
    browser.open("about:blank")
    browser.open(site.page(f"runs/{run.run_id}", CLERK))
    browser.click(".question button", "Approve")
    assert site.client.wait(run, timeout=60).result["by"] == "clerk"


def test_only_an_operator_is_offered_an_evaluation(browser: Browser, site: Site) -> None:
    site.client.put_plan("greet", {"steps": [ECHO]})
    for token, is_offered in [(ADMIN, True), (CLERK, False)]:
        browser.open("about:blank")
        browser.open(site.page("plans", token))
        browser.see("[data-key=greet] a", "Start")
        assert ("Evaluate" in browser.text()) == is_offered

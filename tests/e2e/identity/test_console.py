"""The console in a browser: signing in at a provider, and the pages of a caller who is bound to a tenant."""

import json
import re
import sys
from urllib.parse import parse_qsl, urlsplit

import pytest
from kit import ROOT, Process, bearer, eventually
from kit.browser import ENTER
from sites import static

BOUND = 'role = "operate"\ntenant = "acme"\nstarts = ["desk", "refund"]'
REFUND = {
    "name": "refund",
    "steps": [
        {"id": "look", "tool": "echo", "input": {"order": 17}},
        {"id": "ok", "depends_on": ["look"], "wait": {"approval": "Pay it back?"}},
    ],
}
TOKEN = "sessionStorage.token"


@pytest.fixture(scope="module")
def site(start_site, stack, oidc, tmp_path_factory):
    oidc.account("ada", {"email": "ada@example.com", "groups": ["support"]})
    oidc.account("guest", {"email": "guest@example.com", "groups": ["visitors"]})
    company = oidc.settings("company", 'client_id = "crane"\nroles.operate = ["support"]')
    # The provider has no such path, so the node never learns where people sign in.
    absent = oidc.settings("absent", 'client_id = "crane"\nroles.read = ["all"]').replace(
        oidc.url, f"{oidc.url}/absent"
    )
    site = start_site('tenants.label = "customer"' + company + absent + static("root") + static("acme", BOUND))
    environment = ["env", f"CRANE_SERVER={site.url}", "CRANE_TOKEN=root"]
    script = ROOT / "tests/e2e/browser/thread_worker.py"
    stack.callback(Process(tmp_path_factory.mktemp("worker"), *environment, sys.executable, script).stop)
    site.request("root", "PUT", "/plans/refund", json=REFUND).raise_for_status()
    eventually(lambda: any("authorization_endpoint" in one for one in site.get(None, "/sign-in").json()))
    return site


@pytest.fixture
def browser(chromium):
    """A tab that neither the console nor the provider knows."""
    with chromium.another_tab():
        chromium.devtools("Network.clearBrowserCookies")
        chromium.show("light", 1280)
        yield chromium
        assert chromium.errors() == []


def sign_in(browser, account):
    """Goes through the provider's pages."""
    browser.fill("[name=login]", account)
    browser.fill("[name=password]", "any")
    browser.click("button", "Sign-in")
    browser.click("button", "Continue")


def visit(browser, place):
    browser.run(f"location.hash = {json.dumps(place)}")


def texts(browser, selector):
    return browser.run(f"return [...document.querySelectorAll({json.dumps(selector)})].map((one) => one.textContent)")


def failures(browser):
    """The failed requests and the exceptions since the last call."""
    return [entry["message"] for entry in browser.send("/se/log", {"type": "browser"}) if entry["level"] == "SEVERE"]


def test_a_person_signs_in_outlasts_the_token_and_signs_out(site, oidc, browser):
    run = site.submit("root", plan_name="refund")
    page = f"{site.url}/#/runs/{run}?step=ok"
    browser.open(page)
    browser.click("button", "Sign in with absent")
    browser.see("[role=alert]", "cannot reach the provider absent")
    browser.run("[...document.querySelectorAll('button')].find((one) => one.textContent.endsWith('company')).focus()")
    browser.press(ENTER)
    sign_in(browser, "ada")
    browser.see(".question", "Pay it back?")
    assert browser.run("return location.href") == page
    assert sorted(browser.run("return Object.keys(sessionStorage)")) == ["provider", "token"]
    assert browser.run("return document.cookie + localStorage.length") == "0"
    history = browser.send("/goog/cdp/execute", {"cmd": "Page.getNavigationHistory", "params": {}})
    assert [entry["url"] for entry in history["entries"] if "code=" in entry["url"]] == []
    name = site.get(browser.run(f"return {TOKEN}"), "/me").json()["name"]
    assert re.fullmatch(r"ada@example\.com \[\w{16}\]", name)
    assert texts(browser, f'#top [title="{name}"]') == ["ada@example.com"]

    # The provider still knows her, so the tab gets a new token by itself, and follows the run as before.
    expiring = oidc.expiring(browser.run(f"return {TOKEN}"), 1)
    browser.run(f"{TOKEN} = '{expiring}'")
    browser.until(f"{TOKEN} && {TOKEN} !== '{expiring}' && document.querySelector('.question') !== null")
    assert browser.run("return location.href") == page
    site.post(browser.run(f"return {TOKEN}"), f"/runs/{run}/steps/ok/approve", {}).raise_for_status()
    browser.see(".title", "completed")
    browser.see(f'#events [title="{name}"]', "by ada@example.com · approved")

    # What she has typed stays until she decides, and by then the provider has forgotten her.
    browser.click("button", "Score…")
    browser.fill("dialog textarea", "Well done")
    browser.devtools("Network.clearBrowserCookies")
    browser.run(f"{TOKEN} = '{expiring}'; (await import('./console/js/api.js')).get('/me').catch(() => {{}})")
    browser.see(".trouble", "Copy what you have typed")
    assert browser.run("return document.querySelector('dialog textarea').value") == "Well done"
    browser.click("dialog button", "Close")
    assert browser.barriers() == []
    browser.click("button", "Sign in again")
    browser.see("[role=alert]", "Your sign-in has expired")
    browser.click("button", "Sign in with company")
    sign_in(browser, "ada")
    browser.see(".title", "completed")
    assert browser.run("return location.href") == page

    browser.click("button", "Sign out")
    browser.see("h1", "Sign in")
    assert browser.run(f"return {TOKEN}") is None
    # The provider's session does not sign her in again.
    browser.click("button", "Sign in with company")
    browser.see("[name=login]")
    # Requests that a page sends between the expiry and the renewal get 401, which the browser logs.
    assert [error for error in browser.errors() if not re.search("ApiError: .*(expired|Bearer TOKEN)", error)] == []


def test_only_the_answer_to_the_tab_s_own_request_counts(site, oidc, browser):
    def answer(**changes):
        """Starts a sign-in, and returns from it with an answer that is valid but for `changes`."""
        browser.click("button", "Sign in with company")
        browser.see("[name=login]")
        asked = next(path for path in reversed(oidc.requests) if "code_challenge=" in path)
        oidc.http.cookies.clear()
        response = oidc.http.get(oidc.url + asked)
        while not (location := response.headers.get("location", "")).startswith(site.url + "/"):
            assert not response.is_error, response.text
            if location:
                response = oidc.http.get(response.url.join(location))
            else:
                response = oidc.http.post(response.url, data=oidc.form("ada", response.text))
        browser.open(str(response.url.join(location).copy_merge_params(changes)))
        return dict(parse_qsl(urlsplit(asked).query))

    def exchanges():
        return oidc.requests.count("/token")

    before = exchanges()
    browser.open(f"{site.url}/#/waiting")
    first = answer(state="another")
    browser.see("[role=alert]", "does not belong to a sign-in that this tab has started")
    assert browser.run(f"return [location.href, {TOKEN}]") == [f"{site.url}/#/waiting", None]
    answer(iss="https://other.example.com")
    browser.see("[role=alert]", "another provider than company")
    assert exchanges() == before
    last = answer()
    browser.see("h1", "What needs a person")
    assert exchanges() == before + 1
    assert all(first[name] != last[name] for name in ("state", "nonce", "code_challenge"))


def test_a_refused_sign_in_says_why(site, browser):
    browser.open(site.url)
    browser.click("button", "Sign in with company")
    browser.click("a", "Cancel")
    browser.see("[role=alert]", "The provider company has not signed you in (access_denied")
    browser.click("button", "Sign in with company")
    sign_in(browser, "guest")
    browser.see("[role=alert]", "groups")
    assert browser.run(f"return {TOKEN}") is None
    browser.audit("sign-in")
    # A page that came over plain http from another machine lacks it.
    browser.run("delete Crypto.prototype.subtle")
    browser.click("button", "Sign in with company")
    browser.see("[role=alert]", "open the console over https")


def test_a_bound_caller_uses_all_its_pages_without_a_failed_request(site, browser):
    eventually(lambda: site.get("root", "/tools/desk").is_success)
    site.submit("root", workflow="desk", input={"chat": "theirs", "text": "Refund 9"}, labels={"customer": "globex"})
    failures(browser)
    browser.open(f"{site.url}/#/new?token=acme")
    browser.see("#top", "tenant acme")
    assert [text.rstrip("0123456789") for text in texts(browser, "nav a")] == ["Home", "Runs", "Threads"]
    browser.fill("textarea", '{"chat": "ours", "text": "Refund 5"}')
    assert texts(browser, "option") == ["desk", "refund"]
    browser.audit("bound-new")
    browser.click("button", "Start run")
    browser.see(".question", "Refund 5")
    browser.click("#side a", "Attempts and workers")
    browser.see("#side", "Workflow")
    assert browser.run("return document.querySelector('a[href^=\"#/tools\"]')") is None
    assert "Cancel…" in browser.text() and "Fork" not in browser.text()
    browser.click("a", "Run again…")
    browser.see("textarea", "Refund 5")

    visit(browser, "/waiting")
    browser.click("summary", "What led here")
    browser.see(".history", "Started with")
    assert "Refund 9" not in browser.text()
    browser.click("button", "Approve")
    browser.see("article", "Approved by acme")

    browser.click("nav a", "Threads")
    browser.see("a.name", "ours")
    assert texts(browser, "a.name") == ["ours"]
    browser.click("a.name")
    browser.see("#conversation", "Noted")
    browser.click("button", "Replace state…")
    browser.fill("dialog textarea", '["replaced"]')
    browser.click("dialog [type=submit]")
    browser.see("#state", "replaced")

    visit(browser, "/runs?status=completed&by=plan")
    browser.see(".breakdown", "desk")
    browser.see(".runs", "Refund 5")
    assert not re.search("Evaluate|Act on all|globex", browser.text())

    browser.press("gs?")
    browser.see("dialog", "Go to Home")
    assert "System" not in browser.text()
    visit(browser, "/system")
    browser.see("main", "only to the tenant acme")
    assert failures(browser) == []

    # The log does show a closed request.
    browser.run(f"await fetch('api/v1/cluster', {{ headers: {json.dumps(bearer('acme'))} }})")
    eventually(lambda: any("403" in failure for failure in failures(browser)))


def test_a_bound_caller_starts_a_stored_plan(site, browser):
    browser.open(f"{site.url}/#/new?name=refund&token=acme")
    browser.click("button", "Start run")
    browser.see(".question", "Pay it back?")


def test_the_node_closes_nothing_that_the_console_takes_for_open(site, browser):
    def filled(path):
        return re.sub(r"{\w+}", "desk", path.removeprefix("/api/v1"))

    document = site.get("acme", "/openapi.json").json()["paths"]
    routes = [(method.upper(), filled(path)) for path, methods in document.items() for method in methods]
    browser.open(f"{site.url}/#/threads?token=acme")
    browser.see("h1", "Threads")
    script = f"const {{ isOpen }} = await import('./console/js/access.js'); return {json.dumps(routes)}"
    offered = browser.run(script + ".filter(([, path]) => isOpen(path))")

    def is_closed(method, path):
        with site.http.stream(method, path, headers=bearer("acme")) as response:
            return response.status_code == 403

    assert ["GET", "/runs/desk/graph"] in offered and is_closed("POST", "/runs/desk/fork")
    assert [route for route in offered if is_closed(*route)] == []

"""What a browser lets a page of another origin do to a node."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from kit import PATIENCE, Node, Response, Server
from kit.browser import REBOUND, Browser

from console import approval

DRAIN = "/api/v1/admin/drain"


@pytest.fixture
def foreign_page(browser: Browser) -> Iterator[str]:
    """Opens a page with a form, and yields its origin."""
    page = Response(200, b"<!doctype html><form method=post></form>", {"content-type": "text/html"})
    with Server(lambda _: page) as server:
        browser.open(server.url)
        yield server.url


def send_a_drain(browser: Browser, node: Node) -> None:
    """Sends the request in the one way that needs no permission of the node."""
    sent = browser.run(f"return (await fetch('{node.url}{DRAIN}', {{ method: 'POST', mode: 'no-cors' }})).type")
    assert sent == "opaque"


@pytest.mark.usefixtures("foreign_page")
def test_pages_of_other_origins_cannot_stop_or_read_a_node(browser: Browser) -> None:
    with Node() as node:
        try_all_that_the_console_does(browser, node)
        send_a_drain(browser, node)
        with pytest.raises(RuntimeError, match="Failed to fetch"):
            browser.run(f"return (await fetch('{node.url}/api/v1/runs')).text()")
        browser.run(f"const [form] = document.forms; form.action = '{node.url}{DRAIN}'; form.submit()")
        browser.see("body", "forbidden")
        assert browser.run("return location.pathname") == DRAIN

        browser.open(f"http://{REBOUND}:{node.port}/docs")
        assert browser.run(f"return (await fetch('{DRAIN}', {{ method: 'POST' }})).status") == 403
        # The browser has logged each refusal as an error.
        assert browser.errors()

        # The node's own page works, and asks before it stops the node.
        browser.open(f"{node.url}/docs#drain")
        assert "type its name" in drain_on_the_page_of_the_api(browser, "another")
        assert node.is_ready()
        assert drain_on_the_page_of_the_api(browser, "local") == ""
        assert node.process.wait(PATIENCE) == 0, node.log


def try_all_that_the_console_does(browser: Browser, node: Node) -> None:
    def state() -> list[str]:
        return [node.ask("GET", path).text for path in ("/runs?view=summary", "/tools/echo", "/plans")]

    run = node.api("POST", "/runs", {"plan": {"steps": [{**approval(), "id": "pay"}]}})["run_id"]
    node.until(run, "waiting")
    before = state()
    script = Path(__file__).with_name("foreign_page.js").read_text()
    assert browser.run(f"const [own, id] = {json.dumps([node.url, run])};\n{script}") == "", "these have succeeded"
    assert state() == before

    browser.send("/frame", {"id": 0})
    is_shown = browser.has("#top")
    browser.send("/frame/parent", {})
    assert not is_shown, "the console is shown in a frame"


def drain_on_the_page_of_the_api(browser: Browser, name: str) -> str:
    """Types the name of a node, sends the request, and returns what the field finds wrong."""
    field = "#drain input.confirm[placeholder]"
    browser.fill(field, name)
    browser.click("#drain button.send")
    return browser.each(field, "validationMessage")[0]


def test_a_page_of_an_allowed_origin_can_stop_a_node(browser: Browser, foreign_page: str) -> None:
    """The control: the request that the other test sends in vain does work."""
    with Node(settings=f'api.cors_origins = ["{foreign_page}"]') as node:
        send_a_drain(browser, node)
        assert node.process.wait(PATIENCE) == 0, node.log

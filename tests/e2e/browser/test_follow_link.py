"""A page of another origin follows one run with a plain EventSource, through a restart of the node."""

import json
from pathlib import Path

from fixtures import example_model
from kit import Node, Response, Server
from kit.browser import Browser

TOKEN = "a-token-that-only-the-tests-have"
PAGE = b"""<!doctype html><title>Shop</title><link rel="icon" href="data:,"><p id="reply"></p><script>
    const [messages, source] = [[], new EventSource(location.hash.slice(1))];
    source.onmessage = ({ data }) => {
        const message = JSON.parse(data);
        messages.push(message);
        if (message.type === 'text') reply.textContent = reply.textContent.slice(0, message.from) + message.text;
    };
    const asked = (kind) => messages.at(-1)?.questions?.find((question) => question.kind === kind);
</script>"""
STEPS = [
    {"id": "hidden_value", "tool": "echo", "input": {"card": "${input.card}"}},
    {"id": "hidden_ask", "wait": {"ask": "Which day?"}, "depends_on": ["hidden_value"]},
    {"id": "hidden_notes", "tool": "llm", "input": {"prompt": "first, hidden text"}, "depends_on": ["hidden_ask"]},
    {"id": "hidden_pay", "wait": {"approval": "Pay the hidden sum?"}, "depends_on": ["hidden_notes"]},
    {"id": "hidden_reply", "tool": "llm", "input": {"prompt": "Hi, hidden prompt"}, "depends_on": ["hidden_pay"]},
]


def test_a_page_follows_its_run_through_a_restart_and_learns_nothing_else(browser: Browser, tmp_path: Path) -> None:
    with example_model() as model, Server(lambda _: Response(200, PAGE, {"content-type": "text/html"})) as shop:
        settings = f'api.tokens = ["{TOKEN}"]\nmodels.m = {{ wire = "openai", url = "{model}/v1", model = "m" }}\n'
        with Node(tmp_path, settings, token=TOKEN) as node:
            follow(browser, node, shop.url)


def follow(browser: Browser, node: Node, shop: str) -> None:
    plan = {"name": "hidden name", "steps": STEPS, "output": {"day": "${steps.hidden_ask.output}"}}
    run, other = (
        node.api("POST", "/runs", {"plan": plan, "input": {"card": "hidden card"}})["run_id"] for _ in range(2)
    )
    link = node.api("POST", f"/runs/{run}/follow", {"answer": True})["url"]
    browser.open(f"{shop}/#{link}")
    assert browser.until("asked('ask')")["text"] == "Which day?"

    node.kill()
    browser.until("source.readyState === EventSource.CONNECTING")
    node.start()
    browser.until("source.readyState === EventSource.OPEN")
    answer = """const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '"Monday"' };
        return (await fetch(asked('ask').url, request)).status"""
    assert browser.run(answer) == 200
    assert set(browser.until("asked('approval')")) == {"id", "kind"}
    node.api("POST", f"/runs/{run}/steps/hidden_pay/approve", {})
    browser.until("source.readyState === EventSource.CLOSED")

    messages = browser.run("return messages")
    assert messages[-1] == {"type": "status", "status": "completed", "questions": [], "result": {"day": "Monday"}}
    assert browser.text().startswith("Hello! I can list your orders")
    assert "hidden" not in json.dumps(messages) and other not in json.dumps(messages)
    # The control: the run has what the page has not got.
    assert all(
        f"hidden {word}" in json.dumps(node.api("GET", f"/runs/{run}")) for word in ["name", "card", "text", "prompt"]
    )

    urls = [f"{node.url}/api/v1{path}" for path in ["/runs", f"/runs/{run}", f"/runs/{run}/events", f"/runs/{other}"]]
    tried = browser.run(f"""
        const headers = {{ authorization: 'Bearer {link.rpartition("/")[2]}' }};
        const read = (url, request) => fetch(url, request).then((response) => response.status, () => 'unreadable');
        return Promise.all({json.dumps(urls)}.flatMap((url) => [read(url), read(url, {{ headers }})]))""")
    assert set(tried) == {"unreadable"}
    assert all("CORS policy" in error for error in browser.errors())

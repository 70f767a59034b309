"""The notice of a rewind, the list of its runs, and their questions."""

from pathlib import Path

from kit import Node, eventually, token_hash
from kit.browser import Browser
from kit.programs import run_crane
from payments import PEOPLE, token
from tiers import IS_FULL

WARNING = "may have been answered before"
STEPS = [
    {"id": "check", "wait": {"approval": "Pay 700 EUR?", "approvers": {"groups": ["finance"]}}, "timeout": "1h"},
    {"id": "pay", "tool": "pay", "input": {"cents": 70000}, "depends_on": ["check"]},
]


def confirm(browser: Browser, selector: str, text: str) -> None:
    browser.click(selector, text)
    browser.click("dialog .consent :invalid")
    browser.click("dialog [type=submit]")
    browser.until("!document.querySelector('dialog')")


def test_an_operator_answers_for_rewound_runs_and_clears_them(browser: Browser, tmp_path: Path) -> None:
    tokens = [f'api.tokens.{who} = {{ hash = "{token_hash(token(who))}", {PEOPLE[who]} }}' for who in ("admin", "ada")]
    with Node(tmp_path, "\n".join(tokens), token=token("admin")) as node:
        node.api("PUT", "/tools/pay", {"idempotent": False})
        plans = [{"final_goal": f"Refund the {claim}", "steps": STEPS} for claim in ("<b>hotel", "train", "taxi")]
        hotel, train, taxi = (node.api("POST", "/runs", {"plan": plan})["run_id"] for plan in plans)
        node.kill()
        run_crane(tmp_path, "store", "rewound")
        node.start().ready()

        browser.open(f"{node.url}/#/waiting?token={token('ada')}")
        browser.see(f"[data-key^='{hotel}']", WARNING)
        assert not browser.has(".rewind")
        browser.open("about:blank")
        browser.open(f"{node.url}/#/runs/{hotel}?token={token('admin')}")
        browser.see(".question", WARNING)
        node.api("POST", f"/runs/{hotel}/steps/check/approve", {}, {"authorization": f"Bearer {token('ada')}"})
        browser.see(".question", "Was pay already called")
        if IS_FULL:
            browser.audit("rewound-run")
        # A node that has just started refuses this answer until it has heard the workers.
        node.api("POST", f"/runs/{taxi}/steps/check/approve", {}, {"authorization": f"Bearer {token('ada')}"})
        eventually(lambda: node.ask("POST", f"/runs/{taxi}/steps/pay/answer", {"outcome": "repeat"}).status == 200)
        confirm(browser, ".question button", "Make the call")
        assert "calls_in_doubt" not in node.api("GET", f"/runs/{hotel}")

        browser.click("#top .rewind a")
        browser.see("tbody tr", "Refund the <b>hotel")
        assert not browser.has("nav a", "Rewound")
        browser.audit("rewound-runs")
        confirm(browser, f"[data-key='{train}'] button", "Clear")
        browser.until("document.querySelectorAll('tbody tr').length === 2")
        assert [node.api("GET", f"/runs/{run}")["rewound"]["cleared"] for run in (train, taxi)] == [True, False]
        confirm(browser, "button", "Clear all")
        browser.see(".empty", "no rewind")
        browser.click("nav a", "Runs")
        browser.see("a.name", "Refund the taxi")
        browser.until("!document.querySelector('.rewind')")
        browser.open("about:blank")

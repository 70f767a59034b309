"""The console for many runs: previews, scores, figures, the page of plans, and evaluations."""

import json
from collections.abc import Iterator
from typing import Any

import pytest
from crane.sync import Client
from fixtures import Desk, example_model
from kit.browser import Browser

from console import NOWHERE

MARKUP = "<img src=x>"
PRICE = "price = { input = 3, output = 15 }"
TICKETS = [
    ("acme", {"order": "A-1", "parcel": "A-1", "text": "Hello", "short": "Hello"}),
    ("acme", {"order": "A-2", "parcel": "A-2", "text": f"My first teapot {MARKUP} is broken", "short": "Hi"}),
    (MARKUP, {"order": "A-3", "parcel": "P-9", "text": "Good morning", "short": "Good morning"}),
]
JUDGE = {"steps": [{"id": "a", "tool": "mentions", "input": {"text": "${input.result}", "word": "teapot"}}]}


def desk(order: str, prompt: str) -> dict[str, Any]:
    """A plan that looks up one member of its input, and gives another to a model."""
    find = {"id": "find", "tool": "find_order", "input": {"order": f"${{input.{order}}}"}}
    ask = {"model": "smart", "prompt": f"${{input.{prompt}}}"}
    answer = {"id": "answer", "tool": "llm", "depends_on": ["find"], "input": ask}
    return {"name": "desk", "steps": [find, answer], "output": "${steps.answer.output.text}"}


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Desk]:
    """A node that has answered the tickets. With the plan `edited`, the second gets worse and the third diverges."""
    with example_model() as url:
        models = "".join(
            f'[models.{name}]\nwire = "openai"\nurl = "{url}/v1"\nmodel = "{name}"\n{PRICE}\n'
            for name in ("smart", "cheap")
        )
        with Desk(tmp_path_factory.mktemp("shop"), f'tenants.label = "customer"\n{models}') as node:
            client = Client(node.url)
            for name, plan in {
                "desk": desk("order", "text"),
                "edited": desk("parcel", "short"),
                "judge": JUDGE,
            }.items():
                client.put_plan(name, plan)
            for customer, ticket in TICKETS:
                request = {"plan_name": "desk", "input": ticket, "labels": {"customer": customer}}
                node.until(node.api("POST", "/runs", request)["run_id"], "completed")
            yield node


def see_runs(browser: Browser, count: int) -> None:
    """Waits until the list and the figures above it both have so many."""
    browser.until(f"document.querySelectorAll('.runs a.name').length === {count}")
    browser.until(f"document.querySelector('.figures .tile strong').textContent === '{count}'")


def test_figures_follow_the_search_and_a_score(browser: Browser, shop: Desk) -> None:
    browser.open(f"{shop.url}/#/runs?plan=desk")
    see_runs(browser, 3)
    browser.see(".preview", "Your first message was")
    browser.click(".figures a", "customer")
    browser.see(".breakdown tr:first-child [data-head=Cost]", "$0.000")
    browser.see(".breakdown a", MARKUP)
    browser.click(".breakdown a", "acme")
    see_runs(browser, 2)
    browser.click(".figures a", "model")
    browser.see(".breakdown tbody tr:only-child", "smart")
    browser.choose("[placeholder='Search input and result']", "TEAPOT")
    see_runs(browser, 1)
    browser.see(".preview", MARKUP)

    browser.click(".runs a.name")
    browser.click("button", "Score…")
    browser.fill("dialog [name=name]", "no spaces")
    browser.fill("dialog [name=value]", "0.25")
    browser.fill("dialog textarea", MARKUP)
    browser.click("dialog [type=submit]")
    browser.see("dialog .error", "name")
    browser.fill("dialog [name=name]", "liked")
    browser.click("dialog [type=submit]")
    browser.see(".scores .tile", f"liked0.25{MARKUP}")

    browser.open(f"{shop.url}/#/runs?plan=desk&by=label:customer")
    see_runs(browser, 3)
    browser.see(".runs .score", "liked 0.25")
    browser.audit("console-figures")
    browser.click("button", "Filter by score")
    browser.click("dialog [type=submit]")
    see_runs(browser, 1)
    browser.click("a.chip", "liked<0.5")
    see_runs(browser, 3)


def test_the_page_of_plans_counts_their_runs_and_starts_one(browser: Browser, shop: Desk) -> None:
    browser.open(f"{shop.url}/#/plans")
    browser.see("[data-key=desk] [data-head=Runs]", "3")
    browser.see("[data-key=support]", "1 worker")
    browser.audit("console-plans")
    browser.click("[data-key=desk] a", "Runs")
    see_runs(browser, 3)
    browser.click("nav a", "Workflows")
    browser.click("[data-key=judge] a", "Start")
    browser.until("document.querySelector('form select').value === 'judge'")


def test_an_evaluation_shows_what_got_worse_and_where_a_case_diverged(browser: Browser, shop: Desk) -> None:
    browser.open(f"{shop.url}/#/runs?plan=desk")
    browser.click("button", "Evaluate")
    browser.see("dialog", "3 runs will be replayed")
    browser.choose("dialog [name=source]", "edited")
    browser.click("dialog [value=judge]")
    browser.click("dialog summary")
    browser.fill("dialog [name=score]", "mentioned")
    browser.click("dialog [type=submit]")
    browser.see("dialog .error", "its lowest mean")
    browser.fill("dialog [name=min]", "0.3")
    browser.audit("console-evaluate")
    browser.click("dialog [type=submit]")

    browser.see(".verdict", "Not passed")
    browser.see(".tile", "1 same · 1 changed · 1 diverged")
    browser.see("[data-head=Worse]", "1 case")
    browser.see(".cases li:first-child [aria-current]", MARKUP)
    browser.see("#case .pair[aria-current] summary", "llm")
    browser.see("#case .pair[aria-current] mark", "teapot")
    assert browser.run("return document.querySelectorAll('main img').length") == 0
    browser.audit("console-evaluation")

    browser.click("a.chip", "diverged")
    browser.see(".miss .sides > :first-child mark", "3")
    browser.see(".miss .sides > :last-child pre", "P-9")
    browser.click("#case .heads a", "Replay")
    browser.see(".purpose", "This run is a replay")
    browser.see("#side h2")
    assert not any(action in browser.text() for action in ("Retry", "Fork", "Run again"))
    browser.click(".purpose a", "Compare")
    browser.see(".miss", "Nearest recorded call")
    browser.audit("console-comparison")
    browser.click("nav a", "Evaluations")
    browser.see("[data-head=Verdict]", "not passed")
    browser.audit("console-evaluations")

    run = shop.api("GET", "/runs?label=eval=run")[0]["run_id"]
    browser.open(f"{shop.url}/#/runs?label=eval=run")
    browser.see(".runs .badge[data-status=failed]", "not passed")
    browser.open(f"{shop.url}/#/runs/{run}")
    browser.see(".title .badge[data-status=failed]", "not passed")
    for command in (["list", "--label", "eval=run"], ["show", run]):
        assert "not passed" in shop.crane("runs", *command).stdout


def test_marks_are_on_the_words_that_differ_even_far_into_a_value(browser: Browser, shop: Desk) -> None:
    def marks(one: object, other: object) -> list[list[str]]:
        return browser.run(f"""
            const {{ sideBySide }} = await import('{shop.url}/console/js/parts/differences.js');
            const sides = [...sideBySide(['', ''], {json.dumps([one, other])}).children];
            return sides.map((side) => [...side.querySelectorAll('mark')].map((mark) => mark.textContent))""")

    browser.open(f"{shop.url}/#{NOWHERE}")
    assert marks("We refund 41 EUR today", "We refund 20 EUR next week") == [["41", "today"], ["20", "next week"]]
    assert marks("word " * 100_000 + "yes", "word " * 100_000 + "no") == [["yes"], ["no"]]
    assert marks({"a": [1]}, {"a": [1]}) == [[], []]
    assert marks("1", 1) == [['"', '"'], []]
    lines = "".join(f"line {number} is the same\n" for number in range(2000))
    assert marks(f"Help.\n{lines}", f"Help. Be brief.\n{lines}") == [[], [" Be brief."]]

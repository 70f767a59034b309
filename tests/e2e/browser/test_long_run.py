"""A reader finds what matters in the long run of an agent, and many runs fit into the list."""

import json
from collections.abc import Iterator

import pytest
from kit import Model, Node
from kit.browser import Browser
from kit.model import refusal
from long_agent import long_run
from tiers import IS_FULL

from console import NOWHERE, Studio, approval

TURNS = 151 if IS_FULL else 40
Page = tuple[Node, str]


@pytest.fixture(scope="module")
def research(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Page]:
    with long_run(tmp_path_factory.mktemp("research"), TURNS, wrong=7, costly=12, edit=20) as (node, run):
        yield node, f"{node.url}/#/runs/{run}"


def see_in_view(browser: Browser, box: str, selector: str, text: str) -> None:
    """Waits until an element has been scrolled into the visible part of its box."""
    browser.see(f"{box} {selector}", text)
    browser.until(f"""((box, one) => one.top >= box.top - 1 && one.top < box.bottom)(
        ...["{box}", "{box} {selector}"].map((it) => document.querySelector(it).getBoundingClientRect()))""")


def test_the_result_leads_and_both_panels_open_at_the_end(browser: Browser, research: Page) -> None:
    browser.open(research[1])
    browser.see("#result strong", "cheapest")
    tops = browser.each("#result, .tiles.of-run, .warning, #timeline, #conversation", "offsetTop")
    assert tops == sorted(tops) and tops[0] < 200 and tops[-1] == tops[-2]
    see_in_view(browser, ".scrolling", ".message:last-of-type", "cheapest")
    see_in_view(browser, "#timeline .rows", f"[data-key='research.model.{TURNS}']", "$0.0")
    [heading] = browser.each(".axis .cost", "getBoundingClientRect().right")
    assert min(browser.each(".ticks span", "getBoundingClientRect().left")) - heading >= 20
    browser.audit("console-long-run")


def test_a_step_and_its_turn_are_one_selection(browser: Browser, research: Page) -> None:
    browser.open(research[1])
    browser.click(".tile a", "model.12")
    see_in_view(browser, ".scrolling", "[aria-current]", "Next is battery 12.")
    see_in_view(browser, "#timeline .rows", "[aria-current]", "10,120")

    browser.click("#conversation summary", '"battery":9,')
    see_in_view(browser, "#timeline .rows", "[aria-current]", "price_of.9")
    browser.see("#side .traceback", "asked the catalog for battery 9")
    browser.click("#conversation a", "model.30")
    see_in_view(browser, "#timeline .rows", "[aria-current]", "model.30")
    browser.see("#conversation .message", "2,180 tokens · $0.00702")
    assert browser.each("[data-key='research.model.29'] .cost") == ["$0.00702"]

    browser.click(".axis a", "Cost")
    browser.see("#timeline .rows .step:first-child", "model.12")


def test_a_wrong_result_is_found_by_its_value(browser: Browser, research: Page) -> None:
    browser.open(research[1])
    browser.fill("#timeline input", "kwh: -1")
    browser.click("#timeline .step:only-child", "battery: 7")
    see_in_view(browser, ".scrolling", "details[aria-current][open]", '"usd_per_kwh": -1')


def test_an_edited_prompt_is_a_difference_of_texts(browser: Browser, research: Page) -> None:
    browser.open(research[1])
    browser.see(".warning", "Cite your sources.")
    assert not browser.has(".warning", '"role"')
    browser.click(".warning button", "Show the edit before model.21")
    browser.see("dialog mark")
    assert [mark.strip() for mark in browser.each("dialog mark")] == ["Cite your sources."]
    browser.audit("console-prompt-edit")
    browser.run("document.querySelector('dialog').close()")


def test_a_long_wait_takes_little_of_the_axis(browser: Browser, research: Page) -> None:
    browser.open(f"{research[0].url}/#{NOWHERE}")
    places, gaps = browser.run("""
        const { timeScale } = await import(new URL('console/js/pages/run/scale.js', location));
        const day = 86_400_000;
        const { place, gaps } = timeScale([0, day + 4000], [[0, 2000], [day + 2000, day + 4000]]);
        return [[0, 2000, day + 2000, day + 4000].map(place), gaps.map((gap) => gap.ms / day)]""")
    assert (places, gaps) == (pytest.approx([0, 0.4, 0.6, 1]), [1])


def test_the_ticks_after_a_gap_count_from_its_end(browser: Browser, research: Page) -> None:
    browser.open(f"{research[0].url}/#{NOWHERE}")
    ticks = browser.run("""
        const { timeScale } = await import(new URL('console/js/pages/run/scale.js', location));
        const { roundTimes } = await import(new URL('console/js/pages/run/axis.js', location));
        const day = 86_400_000;
        const scale = timeScale([0, day + 4000], [[0, 2000], [day + 2000, day + 4000]]);
        return roundTimes(scale, 400).map(({ at, text, isAfterGap }) => [Math.round(100 * at), text, isAfterGap])""")
    assert ticks == [[20, "1 s", False], [40, "2 s", False], [80, "1 s", True], [100, "2 s", True]]


def test_a_step_leads_to_the_conversation_of_its_own_caller(browser: Browser, research: Page) -> None:
    def call(id: str, earlier: str | None = None, status: str = "completed") -> dict[str, object]:
        kind = {"target": "llm", "tool_name": "llm"} if "model" in id.split(".")[-2] else {"local": True}
        step = {"id": f"w.{id}", "parent": "w", "status": status, "attempts": 1}
        return {**step, **kind, "earlier_turn": earlier and f"w.{earlier}"}

    steps = [call("model.1"), call("sub.1"), call("sub.1.model.1"), call("sub.1.find.1"), call("sub.2")]
    steps += [call("model.2", "model.1", "failed"), call("model.3", "model.2")]
    outline = {"seq": 1, "workflow": "w", "execution_log": [{"id": "w"}, *steps]}
    browser.open(f"{research[0].url}/#{NOWHERE}")
    talkers = browser.run(f"""
        const {{ Run }} = await import(new URL('console/js/model.js', location));
        const {{ talkerFor }} = await import(new URL('console/js/pages/run/turns.js', location));
        const run = new Run({json.dumps(outline)});
        return ['sub.2', 'sub.1.find.1', 'model.2'].map((id) => talkerFor(run, run.byId.get('w.' + id)).id)""")
    assert talkers == ["w.model.3", "w.sub.1.model.1", "w.model.2"]


def test_a_call_is_paired_with_the_step_that_has_its_arguments(browser: Browser, research: Page) -> None:
    model = {"id": "w.model.1", "parent": "w", "status": "completed", "target": "llm", "tool_name": "llm"}
    found = {"id": "w.find.1", "parent": "w", "status": "failed", "target": "find", "local": True}
    steps = [{"id": "w"}, model, {**found, "preview": {"input": "order: A-20, note: "}}]
    # The framework has rejected the first call, so that has no step.
    calls = [{"id": id, "name": "find", "arguments": {"order": order}} for id, order in [("a", "A-2"), ("b", "A-20")]]
    browser.open(f"{research[0].url}/#{NOWHERE}")
    paired, signs = browser.run(f"""
        const {{ Run }} = await import(new URL('console/js/model.js', location));
        const {{ pairWithSteps }} = await import(new URL('console/js/pages/run/turns.js', location));
        const {{ drawTurn, turnsIn }} = await import(new URL('console/js/pages/run/conversation.js', location));
        const run = new Run({json.dumps({"seq": 1, "workflow": "w", "execution_log": steps})});
        const turns = turnsIn([
            {{role: 'assistant', calls: {json.dumps(calls)}}},
            ...['a', 'b'].map((id) => ({{role: 'tool', call_id: id, text: 'An error occurred'}})),
        ]);
        pairWithSteps(run, run.byId.get('w.model.1'), turns);
        const drawn = drawTurn(turns[0], {{run, isChosen: () => false, hasChosen: () => false}});
        const signs = [...drawn.querySelectorAll('.called .sign')].map((sign) => sign.textContent);
        return [turns[0].calls.map((call) => call.step?.id ?? null), signs]""")
    assert (paired, signs) == ([None, "w.find.1"], ["✓", "✕"])


def test_a_failed_model_call_shows_its_request(browser: Browser, tmp_path) -> None:
    with Model(lambda _: refusal(400, "too rude")) as model, Node(tmp_path, model.config()) as node:
        step = {"id": "ask", "tool": "llm", "input": {"instructions": "Be frank.", "prompt": "Rate my poem."}}
        run = node.api("POST", "/runs", {"plan": {"steps": [step]}})["run_id"]
        node.until(run, "failed")
        shown = node.crane("runs", "show", run, "--step", "ask", code=1).stderr
        assert all(part in shown for part in ("too rude", "its request", "Be frank.", "Rate my poem."))
        assert "\x1b" not in shown
        browser.open(f"{node.url}/#/runs/{run}")
        browser.see("#side h3", "Request")
        browser.see("#side .message", "Rate my poem.")
        browser.open("about:blank")


def test_the_list_counts_its_statuses_and_what_needs_a_person(browser: Browser, studio: Studio) -> None:
    for number in range(14):
        studio.submit(f"done {number}", {"id": "a", "tool": "echo", "input": {"n": number}})
    studio.submit("signal", {"id": "go", "wait": {"signal": "go"}})
    studio.submit(
        "parent", {"id": "inner", "plan": "asks", "child_runs": True}, plans={"asks": {"steps": [approval()]}}
    )
    asking = studio.submit("asking", approval())
    browser.open(studio.page("/runs"))
    for chip in ("completed14", "waiting3", "running0", "needs a person2"):
        browser.see(".chip", chip)
    in_view = [
        bottom for bottom in browser.each(".runs li:not(.head)", "getBoundingClientRect().bottom") if bottom < 900
    ]
    assert len(in_view) >= 12

    browser.click(".chip", "needs a person")
    browser.until("document.querySelectorAll('.runs a.name').length === 2")
    studio.api("POST", f"{asking}/steps/ok/approve", {})
    browser.until("document.querySelectorAll('.runs a.name').length === 1")
    browser.see(".chip", "needs a person1")

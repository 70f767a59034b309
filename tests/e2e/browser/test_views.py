"""What the console and the command line show of model calls, failures, text and waits."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from fixtures import Desk
from kit import Call, Model, Node, Process, Reply, Request, eventually, run_crane
from kit.browser import Browser


@pytest.mark.parametrize("model, cost", [("priced", "$0.000"), ("unpriced", "unknown")])
def test_a_proxied_call_shows_like_one_of_an_agent(browser: Browser, node: Desk, model: str, cost: str) -> None:
    ended = node.crane("run", "--workflow", "support", "--input", f"model={model}", "-o", "json")
    run = json.loads(ended.stdout)["run_id"]
    shown = node.crane("runs", "show", run)
    for text in (ended.stderr, shown.stdout + shown.stderr):
        assert all(part in text for part in (f"model {model}", cost, "the calls of orders", "@crane.step")), text
    assert "| You have no orders." in ended.stderr
    messages = node.crane("runs", "messages", run).stdout
    assert all(part in messages for part in ("Be brief.", "<b>order</b>", "orders {}", "You have no orders."))

    browser.open(f"{node.url}/#/runs/{run}")
    browser.see(".warning", "orders")
    browser.see("#conversation .message", "You have no orders.")
    browser.click("#timeline .step", "model.2")
    for selector, text in [("dd", model), ("dd", "25 out"), ("dd", cost)]:
        browser.see(f"#side {selector}", text)
    browser.see("#conversation h2", "model.2")
    browser.see("#conversation .message", "<b>order</b>")
    if model == "priced":
        browser.audit("console-proxied")


def test_a_failed_tool_shows_its_traceback_and_log(browser: Browser, node: Desk) -> None:
    run = node.submit({"id": "sum", "tool": "add_up", "retry": {"max_attempts": 2, "initial": "1ms"}})
    node.until(run, "failed")
    assert f"crane runs show {run} --step sum" in node.crane("runs", "show", run).stderr
    text = node.crane("runs", "show", run, "--step", "sum", code=1).stderr
    assert 'return {"net": 1}["total"]' in text and "reading page <b>2</b>" in text and "\x1b" not in text
    step = json.loads(node.crane("runs", "show", run, "--step", "sum", "-o", "json").stdout)
    assert ["KeyError" in attempt["traceback"] for attempt in step["history"]] == [True, True]

    browser.open(f"{node.url}/#/runs/{run}")
    browser.see(".traceback", "in add_up")
    browser.see(".traceback", "reading page <b>2</b>")
    browser.audit("console-traceback")
    browser.click("summary", "Traceback and log")
    browser.see(".traceback", "reading page <b>1</b>")


def test_a_failed_workflow_shows_the_traceback_of_its_function(browser: Browser, node: Desk) -> None:
    ended = node.crane("run", "--workflow", "support", "--input", "model=unknown", "-o", "json", code=1)
    run = json.loads(ended.stdout)["run_id"]
    assert f"crane runs show {run} --step support --server" in ended.stderr
    assert ", in support" in node.crane("runs", "show", run, "--step", "support", code=1).stderr
    browser.open(f"{node.url}/#/runs/{run}")
    browser.see(".traceback", ", in support")


def test_the_text_of_a_tool_shows_while_it_runs(browser: Browser, node: Desk, tmp_path: Path) -> None:
    run = node.submit({"id": "read", "tool": "narrate", "timeout": "5m"})
    watch = Process(tmp_path, node.command[0], "runs", "watch", run, "--server", node.url)
    try:
        watch.printed(r"read \| page 1 of 2 is read")
        browser.open(f"{node.url}/#/runs/{run}")
        browser.see(".writing", "page 1 of 2 is read")
    finally:
        watch.kill()
        (node.folder / "go on").touch()


def test_a_chat_shows_that_its_beginning_is_lost(browser: Browser, node: Desk) -> None:
    gone = {"run": "0199d3a0-1f2e-7c3b-9a4d-5e6f708192a3", "step": "chat"}
    run = node.submit({"id": "chat", "tool": "agent", "input": {"model": "priced", "prompt": "Hi", "continue": gone}})
    node.until(run, "completed")
    for verb in ("show", "messages"):
        assert "earlier turns" in node.crane("runs", verb, run).stderr
    browser.open(f"{node.url}/#/runs/{run}")
    browser.see("#conversation .callout", "Earlier turns")


def test_a_step_shows_how_long_its_child_was_queued(browser: Browser, node: Desk) -> None:
    gate = {"id": "gate", "wait": {"signal": "go"}}
    child = {"concurrency": {"key": "one"}, "steps": [gate, {"id": "nap", "wait": "200ms", "depends_on": ["gate"]}]}
    steps = [{"id": name, "plan": "child", "child_runs": True} for name in "ab"]
    run = node.submit(*steps, plans={"child": child})
    # The console shows a wait from 100 ms on, so the nap begins only when both children are there.
    children = f"/runs?parent={run}&status="
    eventually(lambda: node.api("GET", f"{children}waiting") and node.api("GET", f"{children}pending"))
    for _ in steps:
        [holder] = eventually(lambda: node.api("GET", f"{children}waiting"))
        node.api("POST", f"/runs/{holder['run_id']}/signals/go", {})
        node.until(holder["run_id"], "completed")
    node.until(run, "completed")
    later = max(node.api("GET", f"/runs/{run}")["execution_log"], key=lambda step: step["completed_at"])
    browser.open(f"{node.url}/#/runs/{run}?step={later['id']}")
    browser.see("#side dd", "its child run was queued for")


def breaking_off() -> Iterator[str]:
    """A text that breaks off before its usage."""
    yield "Dear"
    raise ConnectionAbortedError


def test_the_list_marks_a_cost_with_a_reservation_and_counts_runs_before_the_start(
    browser: Browser, tmp_path: Path
) -> None:
    (tmp_path / "plan.yaml").write_text("steps: [{id: a, tool: llm, input: {prompt: Hi}, retry: {max_attempts: 1}}]")
    with Model(lambda _: Reply(breaking_off())) as model:
        settings = model.config(price=(3, 15))
        (tmp_path / "crane.toml").write_text(settings)
        assert "includes the reservation" in run_crane(tmp_path, "run", "plan.yaml", code=1).stderr
    with Node(tmp_path, settings) as node:
        browser.open(f"{node.url}/#/runs")
        browser.see(".runs abbr", "≈ $0.06")
        browser.see(".tile", "Runs1")
        browser.audit("console-list")
        browser.open("about:blank")


def test_a_model_shows_the_tiers_of_its_price(browser: Browser, node: Desk) -> None:
    browser.open(f"{node.url}/#/tools")
    browser.see("td", "$3.00 in · $15.00 out")
    browser.see("td .note", "$6.00 in · $22.50 out above 200,000 input tokens")


def test_the_cost_of_a_model_without_a_price_is_unknown(browser: Browser, node: Desk) -> None:
    run = node.submit({"id": "a", "tool": "llm", "input": {"model": "unpriced", "prompt": "Hi"}}, name="free")
    node.until(run, "completed")
    figures = node.crane("stats", "--plan", "free").stdout
    assert "unknown" in figures and "$" not in figures
    report = node.crane("eval", "run", "--run", run, "--model", "unpriced=priced").stdout
    assert "cost: unknown -> $0.0" in report
    browser.open(f"{node.url}/#/evaluations")
    browser.see("[data-head='Cost of the runs']", "unknown → $0.0")
    browser.click("a.name")
    browser.see(".tile", "unknown → $0.0")


def call_a_tool_and_answer(request: Request) -> str | Reply:
    has_result = request.json["messages"][-1]["role"] == "tool"
    return "Done." if has_result else Reply(calls=[Call("find_order", {"order": "A-1"})])


def test_the_wait_for_an_approval_is_not_the_time_of_its_tool(browser: Browser, tmp_path: Path) -> None:
    with Model(call_a_tool_and_answer) as model:
        with Desk(tmp_path, model.config()) as node:
            tools = [{"name": "find_order", "approve": "always"}]
            run = node.submit({"id": "desk", "tool": "agent", "input": {"prompt": "Hi", "tools": tools}})
            node.until(run, "waiting")
            browser.open(f"{node.url}/#/runs/{run}")
            browser.see("#side .share:has([data-status=waiting]) .figure", " s")
            browser.click(".step[data-key=desk]", "waited")
            browser.see("#side dd", "so far, of which it waited")
            browser.click("#side a", "Overview")
            browser.click("button", "Approve")
            node.until(run, "completed")
            browser.see("#side .share:has([data-status=waiting])", "desk.1.1")
            call = node.api("GET", f"/runs/{run}/steps/desk.1.1")
            waited = browser.run(f"""
                const {{ Run }} = await import(location.origin + '/console/js/model.js');
                const run = new Run({json.dumps(node.api("GET", f"/runs/{run}?view=steps"))});
                return Object.fromEntries(run.waited())""")
            # The model's turn has asked for the call, and has not waited for it.
            assert waited["desk"] - waited.get("desk.1", 0) >= call["waited_ms"] - 2
            browser.open("about:blank")

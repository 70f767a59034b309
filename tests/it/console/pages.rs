//! Every page, with markup in every field: it stays text, and the page is accessible and fits a phone.

use crane_models::Wire;
use crane_models::testing::{FakeProvider, Hold, Scripted};

use super::*;
use crate::program::serving::{Connection, request};

const JSON: &str = "content-type: application/json\r\n";

/// Markup that names its field.
pub(super) fn markup(field: &str) -> String {
    format!("'><img src=x onerror=alert(1) id=planted>{field}")
}

/// The source of axe-core, from the file that `AXE_CORE` names.
pub(super) fn axe() -> String {
    let path = std::env::var_os("AXE_CORE");
    let path = path.expect("this test needs the path of axe.min.js in AXE_CORE");
    std::fs::read_to_string(path).unwrap()
}

/// Barriers and overflow of the page as it is.
const AUDIT: &str = "
    const root = document.documentElement;
    if (root.scrollWidth > root.clientWidth) return 'too wide';
    const { violations } = (await window.axe?.run({ resultTypes: ['violations'], preload: false })) ?? { violations: [] };
    return violations.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`)";

/// Waits until the page shows the markup of these fields, and audits it in light, in dark and on a phone.
#[track_caller]
pub(super) fn check(console: &Console, fields: &str) {
    see_as_text(console, fields);
    for (scheme, width) in [("light", 390), ("dark", 1280), ("light", 1280)] {
        let media = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        let screen =
            json!({"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false});
        console.devtools("Emulation.setEmulatedMedia", &media);
        console.devtools("Emulation.setDeviceMetricsOverride", &screen);
        assert_eq!(console.run(AUDIT), "", "{scheme}, {width} px");
    }
}

#[track_caller]
fn see_as_text(console: &Console, fields: &str) {
    for field in fields.split_whitespace() {
        console.see("body", &markup(field));
    }
    assert_eq!(
        console.run("return document.querySelector('#planted')"),
        "null"
    );
}

/// Starts a run that fails and one that waits, and returns their ids.
fn plant(node: &Serving) -> [String; 2] {
    let schema = json!({"type": "object", "properties": {markup("property"): {"enum": [markup("choice")], "description": markup("hint")}}});
    let tool = json!({"description": markup("description"), "input_schema": schema}).to_string();
    node.ask("PUT", "/api/v1/tools/own", JSON, tool.as_bytes());
    node.submit(&json!({"prompt": markup("prompt")}));
    let failing = json!({"final_goal": markup("goal"), "steps": [
        {"id": "a", "tool": "echo", "input": {markup("key"): markup("output")}, "when": format!("\"{}\" != ''", markup("when"))},
        {"id": "b", "tool": "fail", "input": {"kind": "permanent", "message": markup("error")}, "depends_on": ["a"]},
    ]});
    let agent = json!({"instructions": markup("instructions"), "prompt": markup("message"), "tools": [{"name": "echo", "approve": "always"}]});
    let waiting = json!({"name": markup("name"), "steps": [
        {"id": "ok", "wait": {"approval": markup("approval")}},
        {"id": "ask", "wait": {"ask": markup("question"), "schema": schema}},
        {"id": "solve", "tool": "agent", "input": agent},
    ]});
    [failing, waiting].map(|plan| {
        node.submit(&json!({"plan": plan, "input": {"a": markup("input")}, "labels": {"a": markup("label")}}))
    })
}

/// A worker that waits for a task.
fn worker(node: &Serving) -> Connection {
    let body = json!({"worker": markup("worker"), "session": "s", "tools": ["own"], "wait": "60s"});
    let mut connection = node.connect();
    connection.send(&request(
        "POST",
        "/api/v1/work",
        JSON,
        body.to_string().as_bytes(),
    ));
    connection
}

#[test]
#[ignore = "needs Chromium"]
fn pauses_resumes_and_runs_a_schedule() {
    let console = Console::start("");
    let plan = json!({"schedule": {"cron": "0 0 29 2 *"}, "steps": [{"id": "a", "tool": "echo"}]});
    console.node.ask(
        "PUT",
        "/api/v1/plans/leap",
        JSON,
        plan.to_string().as_bytes(),
    );
    console.visit("/schedules");
    console.click("button", "Pause");
    console.see(".badge", "paused");
    check(&console, "");
    console.click("button", "Resume");
    console.see("button", "Pause");
    console.click("button", "Run now");
    console.see(".title", "completed");
    console.assert_no_errors();
}

#[test]
#[ignore = "needs Chromium"]
fn shows_markup_as_text_in_keys_undos_children_and_dialogs() {
    let console = Console::start("");
    let undo = json!({"tool": "fail", "input": {"kind": "permanent", "message": markup("undo")}});
    let plan = json!({"name": markup("name"), "concurrency": {"key": markup("key")}, "steps": [
        {"id": "book", "tool": "echo", "undo": undo},
        {"id": "each", "depends_on": ["book"], "for_each": [markup("item")], "child_runs": true, "wait": {"approval": "${item}"}},
    ]});
    let [holder, queued] = [(); 2].map(|()| console.node.submit(&json!({"plan": plan})));
    console.visit(&format!("/runs/{queued}"));
    console.inject(&axe());
    see_as_text(&console, "name key");
    console.visit(&format!("/runs/{holder}"));
    console.click("a", "1 child run");
    see_as_text(&console, "item");

    console.visit(&format!("/runs/{holder}"));
    console.click("button", "Cancel…");
    console.confirm();
    console.see("button", "Repeat failed undos");
    console.visit(&format!("/runs/{holder}?step=book:undo"));
    see_as_text(&console, "undo");
    console.click("button", "Fork…");
    console.see("dialog", "Keeps");
    check(&console, "name");
    console.click("dialog button", "Close");

    console.visit(&format!("/runs?text={}", markup("name")));
    console.click("button", "Act on all matching");
    console.see("dialog", &markup("name"));
    check(&console, "name");
    console.assert_no_errors();
}

#[test]
#[ignore = "needs Chromium"]
fn shows_markup_as_text_on_accessible_pages() {
    let hold = Hold::default();
    let calls = Scripted::text(markup("answer"))
        .and_call("echo", json!({"a": markup("argument")}))
        .and_call(&markup("tool"), "{}");
    let last = Scripted::pieces([markup("delta"), markup("result")]).held_after(1, &hold);
    let mut answers = [calls, last].into_iter();
    let provider = FakeProvider::start(move |_| answers.next().unwrap());
    let console = Console::start(&provider.toml("m", Wire::OpenAi));
    let [failed, waiting] = plant(&console.node);
    console.visit("/runs");
    console.inject(&axe());
    console.run("document.body.append(window.nameless = document.createElement('button'))");
    assert!(
        console.run(AUDIT).contains("button-name"),
        "axe finds a barrier"
    );
    console.run("nameless.remove()");
    check(&console, "prompt goal name error label");
    console.visit(&format!("/runs/{failed}?step=a"));
    console.see("#graph .box", "");
    check(&console, "goal error label key output when");
    console.visit("/waiting");
    console.click("article[data-key*='solve.1.1'] summary", "What led here");
    check(
        &console,
        "name approval question property choice hint argument input answer goal error",
    );
    console.visit(&format!("/runs/{waiting}"));
    console.see("#graph .box", "");
    check(
        &console,
        "input instructions message answer tool argument choice",
    );

    let send = |path: &str, body: Value| {
        console
            .node
            .post(&format!("/runs/{waiting}/steps/{path}"), &body)
    };
    send("solve.1.1/reject", json!({"comment": markup("comment")}));
    see_as_text(&console, "comment delta");
    hold.release();
    send("ok/approve", json!({}));
    send("ask/answer", json!({"a": markup("data")}));
    see_as_text(&console, "result");
    console.click(".event", "signal received ask");
    check(&console, "data");

    let _worker = worker(&console.node);
    console.visit("/tools");
    check(&console, "description worker");
    console.visit("/system");
    console.see(".tree", "journal");
    console.see("li", "Show the run");
    console.see("td", "local");
    check(&console, "");
    console.visit(&format!("/new?from={failed}"));
    console.see(".graph .box", "");
    check(&console, "goal input label");
    console.visit(&format!("/runs?label=a={}", markup("address")));
    see_as_text(&console, "address");
    console.assert_no_errors();

    // The second line of defense: the browser refuses markup, should the console ever assign some.
    assert!(
        console
            .run("document.body.innerHTML = '<b>'")
            .contains("TrustedHTML")
    );
    assert!(!console.errors().is_empty());
}

//! Forks, bulk actions, and the links between runs.

use super::*;

#[test]
#[ignore = "needs Chromium"]
fn forks_a_run_and_acts_on_all_that_match() {
    let console = Console::start("");
    let steps = json!([
        {"id": "one", "tool": "echo"},
        {"id": "two", "tool": "echo", "depends_on": ["one"], "input": {"word": "${input.word | default('old')}"}},
    ]);
    console.visit(&console.submit("source", &steps));
    console.see(".title", "completed");
    console.click("button", "Fork…");
    console.see("dialog", "Keeps 2 steps and runs 0");
    console.fill("dialog textarea", r#"{"word": "fresh"}"#);
    console.see("dialog", "Keeps 1 step and runs 1");
    console.confirm();
    console.see("a", "Source of this fork");
    console.see("#side pre", "fresh");
    console.click("#graph a", "one");
    console.see("#side", "kept from the source");
    console.click("button", "Fork from here");
    console.see("dialog", "Keeps 0 steps and runs 2");
    console.click("dialog button", "Close");

    console.submit("stuck", &approval("Pay?"));
    console.visit("/runs?text=stuck");
    console.click("button", "Act on all matching");
    console.see("dialog button", "Apply to 1 run");
    console.fill("dialog select", "cancel");
    console.confirm();
    console.see("#side pre", r#""succeeded": 1"#);
    console.assert_no_errors();
}

#[test]
#[ignore = "needs Chromium"]
fn asks_before_a_fork_repeats_an_unknown_outcome() {
    let console = Console::start("");
    let steps = json!([{"id": "pay", "tool": "sleep", "input": {"milliseconds": 600_000},
        "timeout": "1s", "delivery": "at_most_once", "on_error": "continue"}]);
    console.visit(&console.submit("source", &steps));
    console.see(".title", "completed");
    console.click("button", "Fork…");
    console.see("dialog", "whose outcome is unknown: pay");
    console.assert_no_errors();
    console.click("dialog [type=submit]", "");
    console.see("dialog [role=alert]", "No fork was started");
    console.click("dialog label", "Make these calls again");
    console.confirm();
    console.see("a", "Source of this fork");
}

#[test]
#[ignore = "needs Chromium"]
fn visits_children_pauses_and_repeats_undos() {
    let console = Console::start("");
    let server = crate::program::Server::start();
    let steps = json!([
        {"id": "book", "tool": "echo", "undo": {"tool": "http", "input": {"url": server.url}}},
        {"id": "each", "depends_on": ["book"], "for_each": [1], "child_runs": true, "wait": {"signal": "go"}},
    ]);
    console.visit(&console.submit("family", &steps));
    console.click("a", "1 child run");
    console.click(".runs a", "each, from item 0");
    console.click("a", "Parent run");
    console.see(".title", "family");
    console.click("button", "Pause");
    console.see(".callout", "Paused");
    console.visit("/runs");
    console.click("a", "paused");
    console.see("a[aria-current]", "paused");
    console.click(".runs a", "family");
    console.click("button", "Resume");
    console.see(".callout", "Waits for a child run");
    console.click("button", "Cancel…");
    console.confirm();
    server.request().answer("400 Bad Request", "");
    console.click("button", "Repeat failed undos");
    server.request().answer_json(&json!({}));
    console.see(".callout", "1 step undone");
    console.assert_no_errors();
}

//! Starts a workflow by the address that a script prints, and decides about it when it is held.

use super::pages::{axe, check, markup};
use super::*;
use crate::program::workflow::Function;

#[test]
#[ignore = "needs Chromium"]
fn starts_a_workflow_and_compares_the_calls_that_hold_it() {
    let console = Console::start("");
    Function::declare(&console.node);
    console.visit("/new?source=workflow&token=secret");
    console.fill(".fields textarea", "visa");
    assert_eq!(
        console.run("return location.hash + sessionStorage.token"),
        "#/new?source=workflowsecret"
    );
    console.click("button", "Start run");
    Function::diverge(&console.node, &markup("card"));

    console.see("#timeline .step", "charge.1");
    console.see(".sides mark", "4200");
    console.see(".sides mark", "4300");
    assert!(!console.has(".sides mark", "card"));
    console.inject(&axe());
    check(&console, "card");

    console.visit("/waiting");
    console.click("button", "Make the new call");
    console.confirm();
    console.see("article", "Answered \"repeat\"");
    console.assert_no_errors();
}

#[test]
#[ignore = "needs Chromium"]
fn shows_code_versions_as_text_and_answers_all_held_runs() {
    let console = Console::start("");
    let (node, old) = (&console.node, "'><img/src=x/id=planted>&old");
    Function::declare(node);
    for version in [old, "2f9c41d07ab3"] {
        node.post("/runs", &json!({"workflow": "order"}));
        Function::take_as(node, version).wait_for("go");
    }
    console.visit("/tools");
    console.see("td", "takes new runs");
    console.see("td", old);
    console.inject(&axe());
    check(&console, "");
    console.click("tr[data-key$=old] a", "1 run");
    console.see(".chip", &format!("version: {old}"));
    console.until("document.querySelectorAll('.runs a.name').length === 1");
    console.click(".runs a.name", "order");
    console.see(".label", &format!("version {old}"));
    console.run("location.hash += '?step=order:code'");
    console.see("#side li", &format!("version {old}"));
    check(&console, "");

    node.post("/runs", &json!({"workflow": "order"}));
    Function::diverge(node, "visa");
    console.visit("/runs?waiting_for=diverged");
    console.see(".chip[aria-current]", "held");
    console.see(".runs .badge", "held");
    console.click("button", "Act on all matching");
    console.fill("dialog select", "keep");
    console.see("dialog [type=submit]", "Apply to 1 run");
    console.confirm();
    let record = Function::take(node).send(json!({}));
    assert_eq!(record["record"][0]["keep_for"]["target"], "charge");
    console.assert_no_errors();
}

#[test]
#[ignore = "needs Chromium"]
fn marks_a_run_with_warnings_and_shows_them_as_text() {
    let console = Console::start("");
    Function::declare(&console.node);
    console.node.post("/runs", &json!({"workflow": "order"}));
    Function::warn(&console.node, &markup("warned"));

    console.visit("/runs");
    console.click(".chip", "with warnings");
    console.see(".runs .warned", "1 warning");
    console.click(".runs a.name", "order");
    console.see(".warning", "2 times");
    console.inject(&axe());
    check(&console, "warned");
    console.click(".warning a", "note.1");
    console.see("#side dd", "history");
    console.assert_no_errors();
}

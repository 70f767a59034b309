//! What people do in the console: start, retry, cancel, answer, operate.

use crane_models::Wire;
use crane_models::testing::{FakeProvider, Hold, Scripted};

use super::*;
use crate::program::Server;

#[test]
#[ignore = "needs Chromium"]
fn starts_explains_and_retries_a_run() {
    let console = Console::start("");
    let server = Server::start();
    console.visit("");
    console.click("a", "Start the first one");
    console.see("#verdict", "The plan is valid");
    console.fill("[name=plan]", "steps: [{id: mail, tool: htp}]");
    console.see("#verdict .error", "htp");
    let plan = format!(
        "steps: [{{id: mail, tool: http, input: {{url: '{}'}}, timeout: 10m, retry: {{max_attempts: 1}}}}]",
        server.url
    );
    console.fill("[name=plan]", &plan);
    console.see(".graph .box", "mail");
    console.click("button", "Start run");

    console.see("#graph [data-status=running]", "mail");
    server.request().answer("503 Service Unavailable", "");
    console.see("#side .callout", "503");
    console.click("button", "Retry unfinished steps");
    server.request().answer_json(&json!("delivered"));
    console.see(".title", "completed");
    console.see("#side pre", "delivered");
    console.click("#graph a", "mail");
    console.see("#side li", "round 2");

    console.refresh();
    console.see("#side h2", "mail");
    console.click("a", "Run again");
    console.see("[name=plan]", &server.url);
    console.assert_no_errors();
}

#[test]
#[ignore = "needs Chromium"]
fn tries_a_step_now_and_shows_what_led_to_a_question() {
    let console = Console::start("");
    let server = Server::start();
    let retry = json!({"max_attempts": 2, "initial": "1d", "max": "1d"});
    let steps = json!([
        {"id": "order", "tool": "echo", "input": {"number": 4711}},
        {"id": "aside", "tool": "echo"},
        {"id": "fetch", "tool": "http", "input": {"url": server.url}, "timeout": "10m", "retry": retry, "depends_on": ["order"]},
        {"id": "refund", "steps": approval("Pay?"), "depends_on": ["fetch"]},
    ]);
    console.visit(&format!("{}?step=fetch", console.submit("refund", &steps)));
    let request = server.request();
    console.see("#side .badge", "running");
    assert!(!console.has("button", "Try now"));
    request.answer("503 Service Unavailable", "");
    console.click("button", "Try now");
    server.request().answer_json(&json!("delivered"));
    console.see("#side pre", "delivered");
    assert!(!console.has("button", "Try now") && !console.has("#side", "Next attempt"));

    console.visit("/waiting");
    console.click("summary", "What led here");
    console.see(".history li", "4711");
    let steps = "return [...document.querySelectorAll('.history li a')].map((one) => one.text)";
    assert_eq!(console.run(steps), "order,fetch");
    console.assert_no_errors();
}

#[test]
#[ignore = "needs Chromium"]
fn follows_an_agent_and_changes_its_call() {
    let hold = Hold::default();
    let last = Scripted::pieces(["Dear 😀", " Ada"]).held_after(1, &hold);
    let call = Scripted::call("echo", r#"{"order":9007199254740993,"amount":41}"#);
    let mut answers = [call, last].into_iter();
    let provider = FakeProvider::start(move |_| answers.next().unwrap().tokens(1_000, 100));
    let settings = provider.toml("m", Wire::OpenAi) + "price = { input = 1, output = 10 }\n";
    let console = Console::start(&settings);
    let input = json!({"prompt": "Refund it.", "tools": [{"name": "echo", "approve": "always"}]});
    let plan = json!({
        "budget": {"usd": 0.5, "model_calls": 1, "on_exhausted": "ask"},
        "steps": [{"id": "solve", "tool": "agent", "input": input}],
    });
    console.visit(&format!(
        "/runs/{}",
        console.node.submit(&json!({"plan": plan}))
    ));

    console.see(".question", "wants to call echo");
    console.click("button", "Edit and approve");
    let arguments = console.run("return document.querySelector('dialog textarea').value");
    console.fill("dialog textarea", "{");
    console.click("dialog [type=submit]", "");
    console.see("dialog .error", "invalid JSON");
    console.fill("dialog textarea", &arguments.replace("41", "20"));
    console.confirm();
    console.see(".question", "budget exhausted");
    console.click("button", "Approve");

    console.see(".writing", "Dear 😀");
    hold.release();
    console.see(".title", "completed");
    console.see(".message", "Dear 😀 Ada");
    console.see(".tile", "$0.004 of $1.00");
    let result = provider.requests()[1].results()[0].text.clone();
    assert!(
        result.contains(r#"{"order":9007199254740993,"amount":20}"#),
        "{result}"
    );
    console.assert_no_errors();
}

#[test]
#[ignore = "needs Chromium"]
fn answers_cancels_and_operates() {
    let console = Console::start("");
    answer_in_the_inbox(&console);
    cancel_chosen_runs(&console);

    console.press("gt");
    console.click("[data-key=calculator] button", "Try");
    console.fill("dialog textarea", "6 * 7");
    console.click("dialog button", "Call");
    console.see("dialog pre", "42");
    console.click("dialog button", "Close");
    console.click("[data-key=echo] button", "Breaker");
    console.fill("dialog select", "open");
    console.confirm();
    console.see("[data-key=echo]", "blocked");

    console.press("gs");
    console.see("li", "echo");
    console.click("button", "Drain");
    console.click("dialog [type=submit]", "");
    console.see("dialog .error", "The name of the node is local");
    console.fill("dialog input", "local");
    console.confirm();
    console.assert_no_errors();
    assert!(console.node.end().success());
}

fn answer_in_the_inbox(console: &Console) {
    console.visit("/waiting");
    let runs = ["first", "second", "third"].map(|name| {
        let run = console.submit(name, &approval("Pay?"));
        console.see("article", name);
        run
    });
    console.press("ja");
    console.see("article:nth-of-type(1)", "Approved");
    console.press("jrToo much\n");
    console.see("article:nth-of-type(2)", "Rejected · Too much");
    console
        .node
        .post(&format!("{}/steps/ok/approve", runs[2]), &json!({}));
    console.see("article:nth-of-type(3)", "Approved");
    assert!(!console.has("article button", ""));

    let schema =
        json!({"type": "object", "properties": {"seats": {"type": "integer", "minimum": 2}}});
    let run = console.submit(
        "room",
        &json!([{"id": "a", "wait": {"ask": "Seats?", "schema": schema}}]),
    );
    console.fill("article [type=number]", "1");
    console.click("button", "Send answer");
    console.see("article .error", "2");
    console.click("article a", "room");
    console.fill(".questions [type=number]", "3");
    console.click("button", "Send answer");
    console.see(".title", "completed");
    assert_eq!(console.node.get(&run).json()["result"], json!({"seats": 3}));
}

fn cancel_chosen_runs(console: &Console) {
    console.press("gr");
    console.see(".runs", "room");
    console.submit("early", &approval("Pay?"));
    console.see(".runs", "early");
    console.click(".head [type=checkbox]", "");
    let late = console.submit("late", &approval("Pay?"));
    console.see("button", "Show new runs");
    assert!(
        !console.has(".runs", "late"),
        "rows do not move while some are chosen"
    );
    console.click("button", "Cancel 1 run");
    console.confirm();
    console.see(".runs .badge", "cancelled");
    assert_eq!(console.node.get(&late).json()["status"], "waiting");

    console.press("/late\u{e00c}");
    console.until("document.querySelectorAll('.runs .name').length === 1");
    console.press("j\n");
    console.see("h1", "late");
    console.click("button", "Cancel…");
    console.confirm();
    console.see(".title", "cancelled");
}

//! Runs that wait for people: asked on the terminal, or answered from elsewhere.

use serde_json::{Value, json};

use crate::program::Home;
use crate::program::serving::{Connection, request};
use crate::program::targets::on_both;
use crate::program::terminal::Terminal;

#[test]
fn people_are_asked_on_the_terminal_until_an_answer_fits() {
    on_both(answer_on_the_terminal);
}

fn answer_on_the_terminal(home: &Home) {
    let plan = json!({"input": {"sum": 80}, "steps": [
        {"id": "pay", "wait": {"approval": "Pay ${input.sum}?"}},
        {"id": "seats", "depends_on": ["pay"],
            "wait": {"ask": "How many?", "schema": {"type": "integer", "maximum": 9}}},
    ], "output": {"comment": "${steps.pay.output.comment}", "seats": "${steps.seats.output}"}});
    let plan = home.file("p.json", plan.to_string());
    let (mut terminal, child) = Terminal::start(home.command(["run", &plan]));
    terminal.wait_for("pay asks: Pay 80?");
    terminal.wait_for("a comment if you like: ");
    terminal.enter("perhaps");
    terminal.wait_for("type y or n");
    terminal.wait_for("a comment if you like: ");
    terminal.enter("y, this once");
    terminal.wait_for("seats asks: How many?");
    for unfit in ["many", "12"] {
        terminal.wait_for("answer (a whole number): ");
        terminal.enter(unfit);
    }
    terminal.wait_for("answer (a whole number): ");
    terminal.enter("3");
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(result, json!({"comment": "this once", "seats": 3}));
}

#[test]
#[ignore = "slow"]
fn a_rejection_on_the_terminal_fails_the_run() {
    on_both(|home| {
        let plan = home.file("p.yaml", "steps: [{id: pay, wait: {approval: 'Pay?'}}]");
        let (mut terminal, child) = Terminal::start(home.command(["run", &plan]));
        terminal.wait_for("a comment if you like: ");
        terminal.enter("no too expensive");
        assert_eq!(child.wait_with_output().unwrap().status.code(), Some(1));
        let run = home.json("runs show last -o json");
        let error = run["error"].as_str().unwrap();
        assert!(error.starts_with("pay: rejected"), "{error}");
        assert!(error.ends_with(": too expensive"), "{error}");
        terminal.wait_for("received a no");
        let shown = home.crane("runs show last").stdout;
        assert!(shown.contains("  rejected  "), "{shown}");
    });
}

#[test]
fn a_run_that_waits_is_answered_through_its_data_directory() {
    let home = Home::new();
    let plan = json!({"steps": [{"id": "pay", "wait": {"approval": "Pay?"}}],
        "output": "${steps.pay.output.approved}"});
    let plan = home.file("p.json", plan.to_string());
    let mut running = home.start(&format!("run {plan} --data d"));
    let line = running.wait_for("crane runs approve");
    let mut words = line
        .split_whitespace()
        .skip_while(|word| *word != "approve");
    let id = words.nth(1).unwrap();
    assert!(line.contains(&format!("{id} pay --data d")), "{line}");
    let listed = home.json("runs list -o json --data d");
    assert_eq!(listed[0]["run_id"], json!(id));
    assert_eq!(listed[0]["status"], json!("waiting"));
    // The process finishes what others start in it.
    let other = home.file("other.yaml", "steps: [{id: a, tool: echo, input: {v: 1}}]");
    assert_eq!(home.json(&format!("run {other} --data d")), json!({"v": 1}));

    let file = std::fs::read(home.path("d/node.json")).unwrap();
    let contact: Value = serde_json::from_slice(&file).unwrap();
    let address = contact["address"].as_str().unwrap();
    let address = address.strip_prefix("http://").unwrap().parse().unwrap();
    let path = format!("/api/v1/runs/{id}/steps/pay/approve");
    let approve = |headers: &str| {
        let headers = format!("content-type: application/json\r\n{headers}");
        let mut connection = Connection::to(address);
        connection.send(&request("POST", &path, &headers, b"{}"));
        connection.answer().unwrap().status
    };
    assert_eq!(approve(""), 401, "only with the token");
    let token = contact["token"].as_str().unwrap();
    assert_eq!(approve(&format!("authorization: Bearer {token}\r\n")), 200);
    let ended = running.end();
    assert_eq!(ended.code, Some(0), "{ended:?}");
    assert_eq!(ended.stdout.trim(), "true");
    assert!(!home.path("d/node.json").exists());
}

//! Text of services, workers and plans controls no terminal and adds no line to the log; programs get it unchanged.

use std::io::Read;

use serde_json::json;

use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::program::{Home, Server, terminal};

/// It clears the screen in two ways, sets the title, imitates a color of Crane, and reverses what follows.
const FOREIGN: &str = "all\x1b[2J\u{9b}2J\x1b]0;t\x07\x1b[32mis\u{202e}\x7f\nwell";

#[track_caller]
fn assert_harmless(what: &str, text: &str) {
    let controls = [
        "\x1b[2J",
        "\u{9b}",
        "\x1b]",
        "\x07",
        "\x1b[32mis",
        "\u{202e}",
    ];
    let found = controls.into_iter().find(|control| text.contains(control));
    assert_eq!(found, None, "{what}: {text:?}");
}

/// All that a command writes to a terminal that has both its streams.
fn on_terminal(home: &Home, line: &str) -> String {
    let (screen, process) = terminal::sides();
    let mut command = home.command(line.split_whitespace());
    command.env("TERM", "xterm").env_remove("NO_COLOR");
    command.stdout(process.try_clone().unwrap()).stderr(process);
    let mut child = command.spawn().unwrap();
    drop(command);
    let mut shown = Vec::new();
    // A terminal reports its end as an error.
    let _ = std::fs::File::from(screen).read_to_end(&mut shown);
    child.wait().unwrap();
    String::from_utf8(shown).unwrap()
}

#[test]
fn foreign_text_controls_neither_terminal_nor_log() {
    let (home, service) = (Home::new(), Server::start());
    let log = [("CRANE__LOG__FORMAT", "pretty"), ("CRANE_LOG", "info")];
    let node = Serving::with(&home, &log);
    super::stalls::declare(&node, "odd", &json!({"description": FOREIGN}));
    let plan = json!({"name": "all\u{202e}\u{9b}2J", "steps": [
        {"id": "said", "tool": "echo", "input": {"value": FOREIGN}},
        {"id": "a", "tool": "http", "depends_on": ["said"], "input": {"url": service.url}},
    ]});
    home.file("plan.json", plan.to_string());
    let failed = node.submit(&json!({"plan": plan}));
    service.request().answer("400 Bad", FOREIGN);
    node.submit(&json!({"plan": {"steps": [{"id": "ok", "wait": {"approval": FOREIGN}}]}}));
    eventually("the wait", || node.get("/waits").text().contains("all"));
    eventually("the failure", || {
        node.get(&format!("/runs/{failed}")).json()["status"] == "failed"
    });
    let server = format!("--server http://{}", node.address);
    let output = format!("runs show {failed} --step said {server}");
    for line in [
        format!("runs result {failed} {server}"),
        format!("runs show {failed} {server}"),
        format!("runs show {failed} --step a {server}"),
        format!("runs events {failed} -o json {server}"),
        format!("runs list {server}"),
        format!("tools list {server}"),
        format!("tools show odd {server}"),
        format!("waits {server}"),
        "plan graph plan.json".to_owned(),
        output.clone(),
    ] {
        let shown = on_terminal(&home, &line);
        assert!(shown.contains("all"), "{line}: {shown:?}");
        assert_harmless(&line, &shown);
    }
    let list = on_terminal(&home, &format!("runs list {server}"));
    assert!(list.contains(" \x1b[31mfailed\x1b[0m"), "{list:?}");
    let piped = home.crane(&output).stdout;
    assert!(piped.contains("is\u{202e}\x7f"), "{piped:?}");
    assert_eq!(home.json(&output)["value"], FOREIGN);
    eventually("the log", || node.said().contains("step failed"));
    assert_harmless("the log", &node.said());
    assert!(!node.said().contains("\nwell"), "{}", node.said());
}

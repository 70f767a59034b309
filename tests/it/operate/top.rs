//! `crane top`, with and without a terminal.

use serde_json::json;

use crate::program::Home;
use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::program::terminal::Terminal;

/// Submits a run that waits and one that fails; returns their paths.
fn two_runs(node: &Serving) -> [String; 2] {
    let waits = json!({"id": "a", "wait": {"approval": "Pay?\u{1b}[2J"}});
    let fails = json!({"id": "broken", "tool": "fail", "input": {"kind": "permanent"}});
    [(waits, "waiting"), (fails, "failed")].map(|(step, status)| {
        let path = format!("/runs/{}", node.submit(&json!({"plan": {"steps": [step]}})));
        eventually(status, || node.get(&path).json()["status"] == status);
        path
    })
}

#[test]
fn prints_the_screen_once_without_a_terminal() {
    let home = Home::new();
    let node = Serving::start(&home);
    two_runs(&node);
    let crane = |line: &str| home.crane(&format!("{line} --server http://{}", node.address));
    assert_eq!(crane("tools open echo").code, Some(0));
    let top = crane("top");
    for part in [
        "1 waiting",
        "1 failed",
        "0 tokens, $0.00",
        "echo (open on local)",
        "512",
        "approval: Pay? [2J",
        "broken: ",
    ] {
        assert!(top.stdout.contains(part), "{part}: {top:?}");
    }
}

#[test]
#[ignore = "slow"]
fn follows_retries_and_cancels_and_outlives_its_node() {
    let home = Home::new();
    let node = Serving::start(&home);
    let [waiting, failed] = two_runs(&node);
    let (run, server) = (
        |path: &str| node.get(path).json(),
        format!("http://{}", node.address),
    );
    let (mut terminal, mut top) = Terminal::full_screen(home.command(["top", "--server", &server]));
    terminal.wait_for("quit");
    terminal.press("\r");
    terminal.wait_for("\u{1b}[?1049l");
    terminal.wait_for("press Enter to go back");
    terminal.enter("");
    terminal.wait_for("quit");

    let before = run(&failed)["seq"].take();
    terminal.press("cnjry");
    eventually("a retry", || run(&failed)["seq"] != before);
    assert_eq!(run(&waiting)["status"], "waiting");
    terminal.press("kcy");
    eventually("a cancel", || run(&waiting)["status"] == "cancelled");

    node.kill();
    terminal.wait_for("DATE");
    terminal.press("q");
    // Leaves the alternate screen.
    terminal.wait_for("\u{1b}[?1049l");
    assert!(top.wait().unwrap().success());
}

//! `crane threads`, and delayed runs.

use super::*;
use crate::program::serving::Serving;
use crate::program::targets::on_both;
use crate::program::workflow::Function;

#[test]
#[ignore = "slow"]
fn sets_reads_and_erases_a_state() {
    on_both(|home| {
        home.file("state.json", r#"{"said": "\u001b[2Jhi"}"#);
        home.check(&[
            (
                "threads set-state chat a/b [1]",
                0,
                "has replaced the state",
            ),
            (
                "threads set-state chat a/b --file state.json",
                0,
                "has replaced",
            ),
            ("threads set-state chat -7 null", 0, "has replaced"),
            ("threads list", 0, "chat  a/b"),
            ("threads list --limit 1", 0, "next page: --after"),
            ("threads list --name other", 0, "no threads found"),
            (
                "threads turns chat a/b --limit 1",
                0,
                "earlier turns: --before",
            ),
            ("threads show chat other", 0, "has no messages"),
            ("threads stop chat a/b --all", 0, "no turn was stopped"),
            ("threads show chat a/b --tenant acme", 2, "leave it out"),
        ]);
        let shown = home.crane("threads show chat a/b").stdout;
        assert!(shown.contains("hi") && !shown.contains('\u{1b}'), "{shown}");
        let thread = home.json("threads show chat a/b -o json");
        assert_eq!(thread["state"], json!({"said": "\u{1b}[2Jhi"}));
        assert_eq!(home.json("threads erase chat a/b -o json")["runs"], 2);
        assert_eq!(home.crane("threads list -o ids").stdout, "chat -7\n");
    });
}

#[test]
fn refuses_bad_arguments_before_it_opens_anything() {
    let home = Home::new();
    home.check(&[
        ("threads show a/b k", 2, "letters, digits"),
        ("threads show chat \u{1b}[2J", 2, "control character"),
        (
            &format!("threads erase chat {}", "k".repeat(10_000)),
            2,
            "key too long",
        ),
        ("threads set-state chat k yes", 2, "a string needs quotes"),
        ("threads set-state chat k", 2, "JSON"),
        ("run --prompt x --delay soon", 2, "invalid duration"),
        ("run --prompt x --at tomorrow", 2, "write the time as"),
        (
            "run --prompt x --delay 1s --at 2999-01-01T00:00:00Z",
            2,
            "cannot be used with",
        ),
    ]);
    assert!(!home.path("crane-data").exists());
}

#[test]
#[ignore = "slow"]
fn a_run_starts_when_its_delay_is_over() {
    on_both(|home| {
        home.file("p.yaml", "steps: [{id: a, tool: echo}]");
        home.check(&[("run p.yaml --at 2001-01-01T00:00:00Z", 0, "completed")]);
        home.run_until("run p.yaml --delay 3d", "is delayed until");
        home.check(&[
            ("runs show last", 0, "delayed    until"),
            ("runs cancel last", 0, "cancelled"),
            ("run p.yaml --delay 200ms", 0, "completed"),
        ]);
    });
}

#[test]
#[ignore = "slow"]
fn shows_queued_and_joined_messages_and_stops_their_turn() {
    let home = Home::new();
    let node = Serving::spawn(&home, home.command(["serve", "--listen", "127.0.0.1:0"]));
    let declaration = json!({"workflow": {"thread": {"key": "${input.card}"}}}).to_string();
    let json = "content-type: application/json\r\n";
    node.ask("PUT", "/api/v1/tools/order", json, declaration.as_bytes());
    let send = "run --workflow order --input card=visa";
    let mut first = home.start(send);
    first.wait_for("is a message for the thread order \"visa\"");
    first.wait_for("has its turn");
    let turn = home.crane("threads turns order visa -o ids").stdout;
    let turn = turn.trim();
    Function::take(&node).wait_for("go");

    let mut second = home.start(send);
    second.wait_for("is a message for the thread");
    let ahead = format!("run {turn} has the turn in this thread, and waits (signal: go)");
    home.check(&[
        ("runs show last", 0, "thread     order \"visa\""),
        ("runs show last", 0, &ahead),
        ("runs list", 0, "an earlier turn (signal: go)"),
        ("waits", 0, "blocks the later messages of its thread"),
        ("threads show order visa", 0, "{\"card\":\"visa\"}"),
        ("tools show order", 0, "thread       {\"key\""),
        (&format!("runs signal {turn} go"), 0, ""),
    ]);
    Function::take(&node).send(json!({"calls": [{"id": "a", "wait": {"inbox": {}}}]}));
    second.wait_for(&format!("has joined turn {turn}"));
    home.check(&[
        ("runs show last", 0, &format!("joined     turn {turn}")),
        ("runs cancel last", 1, turn),
        (&format!("threads stop order visa --turn {turn}"), 0, turn),
    ]);
    assert_eq!(first.end().code, Some(1));

    home.check(&[(&format!("{send} --detach"), 0, "")]);
    home.check(&[(&format!("{send} --detach --delay 1d"), 0, "")]);
    node.kill();
    home.check(&[
        ("threads show order visa", 0, "due at"),
        ("threads stop order visa --all", 0, "stopping 2 turns"),
        ("threads erase order visa", 0, "erased 4 runs"),
    ]);
}

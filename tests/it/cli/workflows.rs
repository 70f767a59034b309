//! Starting, watching, showing and deciding workflows.

use super::*;
use crate::program::serving::Serving;
use crate::program::workflow::Function;

/// A node with the workflow, which commands find through the default data directory.
fn serve(home: &Home) -> Serving {
    let node = Serving::spawn(home, home.command(["serve", "--listen", "127.0.0.1:0"]));
    Function::declare(&node);
    node
}

#[test]
fn shows_both_calls_of_a_held_workflow_and_takes_the_decision() {
    let home = Home::new();
    let node = serve(&home);
    let unknown = home.crane("run --workflow ordr");
    assert!(
        unknown.code == Some(2) && unknown.stderr.contains("\"order\""),
        "{unknown:?}"
    );

    let mut run = home.start("run --workflow order --input card=visa");
    Function::diverge(&node, "visa");
    run.wait_for("order.charge.1: calls charge {\"card\":\"visa\"");
    run.wait_for("order:code: held");
    let command = run.wait_for("--data keep");

    let shown = home.crane("runs show last").stdout;
    let rows = Vec::from_iter(
        shown
            .lines()
            .map(|line| Vec::from_iter(line.split_whitespace())),
    );
    assert!(
        rows.contains(&vec![".card", "\"visa\"", "\"visa\""]),
        "{shown}"
    );
    assert!(
        rows.contains(&vec!["*", ".cents", "4200", "4300"]),
        "{shown}"
    );
    assert!(
        home.crane("waits --kind diverged")
            .stdout
            .contains("order:code")
    );

    let answered = home.crane(command.split_once(": crane ").unwrap().1);
    assert_eq!(answered.code, Some(0), "{answered:?}");
    let mut function = Function::take(&node);
    let record = function.send(json!({}));
    assert_eq!(
        record["record"][0]["keep_for"]["target"], "charge",
        "{record}"
    );
    function.send(json!({"end": {"output": "paid"}}));
    assert_eq!(run.end().stdout.trim(), "\"paid\"");
}

#[test]
fn counts_the_calls_of_a_long_workflow_and_shows_those_that_fail() {
    let home = Home::new();
    let node = serve(&home);
    let mut run = home.start("run --workflow order");
    run.wait_for("accepted");
    let call = |n| json!({"id": format!("c{n}"), "step": "count", "input": {"n": n}});
    let result = |n| match n {
        70 => {
            json!({"id": "c70", "attempt": 1, "error": {"kind": "permanent", "message": "no luck"}})
        }
        _ => json!({"id": format!("c{n}"), "attempt": 1, "output": n}),
    };
    let mut function = Function::take(&node);
    function.send(json!({"calls": Vec::from_iter((1..=120).map(call))}));
    function.send(json!({"results": Vec::from_iter((1..=120).map(result)), "end": {"output": 1}}));

    let live = run.end().stderr;
    let shown = home.crane("runs show last").stdout;
    for (text, expected, hidden) in [
        (
            &live,
            [
                "count.50: completed",
                "count.70: failed: no luck",
                "99 calls done, 1 failed",
            ],
            "count.51",
        ),
        (
            &shown,
            ["count.120 ", "no luck", "21 of 120 calls"],
            "count.100 ",
        ),
    ] {
        assert!(expected.iter().all(|part| text.contains(part)), "{text}");
        assert!(!text.contains(hidden) && !text.contains(":code"), "{text}");
    }
    let all = home.crane("runs show last --all").stdout;
    assert_eq!(all.matches("order.count.").count(), 120);
}

#[test]
fn shows_lists_and_counts_warnings_and_names_the_paths_of_changes() {
    let home = Home::new();
    let node = serve(&home);
    home.crane("run --workflow order --detach");
    Function::take(&node).send(json!({"end": {}}));
    let mut run = home.start("run --workflow order");
    run.wait_for("accepted");
    Function::warn(&node, "it came back \u{1b}[2Jas text");

    for text in [run.end().stderr, home.crane("runs show last").stdout] {
        let parts = [
            "order.note.1: it came back",
            "as text [changed_value, 2 times]",
        ];
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
        assert!(!text.contains('\u{1b}'), "{text}");
    }
    let listed = home.crane("runs list --warnings").stdout;
    assert!(
        listed.lines().count() == 2 && listed.contains("1 warning"),
        "{listed}"
    );
    let step = home.crane("runs show last --step order.note.1");
    assert!(step.stderr.contains("changes: history"), "{step:?}");
    let metrics = node.ask("GET", "/metrics", "", b"");
    let count = r#"crane_run_warnings_total{kind="changed_value"} 2"#;
    assert!(metrics.text().contains(count));
}

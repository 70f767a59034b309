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
    run.wait_for("order: held");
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
        home.crane("waits --kind diverged -o ids")
            .stdout
            .contains("order:code")
    );

    assert!(
        shown.contains("\norder is held") && !shown.contains(":code"),
        "{shown}"
    );
    assert!(home.crane("waits --kind held").stdout.contains(" held "));
    let listed = home
        .crane("runs list --workflow order --status held")
        .stdout;
    assert!(
        listed.contains(" held ") && !listed.contains("diverged"),
        "{listed}"
    );
    assert_eq!(home.crane("runs list --workflow other").stdout, "");
    for more in ["--status failed", "--waiting-for approval"] {
        let mixed = home.crane(&format!("runs list --status held {more}"));
        assert_eq!(mixed.code, Some(2), "{mixed:?}");
    }

    let answered = home.crane(command.split_once(": crane ").unwrap().1);
    assert_eq!(answered.code, Some(0), "{answered:?}");
    assert_eq!(home.crane("runs list --status held").stdout, "");
    let mut function = Function::take(&node);
    let record = function.send(json!({}));
    assert_eq!(
        record["record"][0]["keep_for"]["target"], "charge",
        "{record}"
    );
    function.send(json!({"end": {"output": "paid"}}));
    assert_eq!(run.end().stdout.trim(), "\"paid\"");
}

/// A node with one run, which is held.
fn with_held_run(home: &Home) -> Serving {
    let node = serve(home);
    home.crane("run --workflow order --detach");
    Function::diverge(&node, "visa");
    node
}

#[test]
fn commands_agree_about_a_held_run() {
    let home = Home::new();
    let node = with_held_run(&home);
    let top = format!("top --server {}", node.url());
    let repeat = "which may repeat an effect: crane runs answer";
    let cases = [
        ("runs list --status hold", ", held"),
        (top.as_str(), " held "),
        ("waits", "\norder is held: "),
        ("runs retry last", "is held; to run the code again"),
        ("runs show last --step x", "are order, order.charge.1\n"),
        ("runs show last", repeat),
        ("runs approve last", repeat),
        ("runs answer last --data kep", "`crane runs show` lists"),
        ("runs answer last order --data keep", "answered step order "),
    ];
    let wrong = Vec::from_iter(cases.into_iter().filter_map(|(line, part)| {
        let ended = home.crane(line);
        let text = ended.stdout + &ended.stderr;
        (!text.contains(part)).then_some((line, text))
    }));
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// A node with one run, whose inner workflow is held beside an open approval.
fn with_inner_hold(home: &Home) -> Serving {
    let node = serve(home);
    home.crane("run --workflow order --detach");
    let calls = json!([{"id": "q", "wait": {"approval": "Pay?"}}, {"id": "w", "workflow": "order", "input": {}}]);
    let mut outer = Function::take(&node);
    let after = outer.send(json!({}))["after"].take();
    outer.send(json!({"after": after, "calls": calls, "suspend": true}));
    Function::diverge(&node, "visa");
    node
}

#[test]
fn a_run_is_held_whatever_else_it_does() {
    for (status, filter) in [
        ("waiting", "--waiting-for approval"),
        ("running", "--status running"),
    ] {
        let home = Home::new();
        let node = with_inner_hold(&home);
        if status == "running" {
            home.crane("runs approve last");
            Function::take(&node).send(json!({}));
        }
        assert_eq!(home.json("runs show last -o json")["status"], status);
        for filter in ["--status held", "--waiting-for diverged", filter] {
            let listed = home.crane(&format!("runs list {filter}")).stdout;
            assert!(listed.contains(" held "), "{filter}: {listed}");
        }
        let shown = home.crane("runs show last").stdout;
        assert!(shown.contains("status     held"), "{shown}");
        let kept = home.crane("runs bulk keep --status held --expect 1");
        assert_eq!(kept.code, Some(0), "{kept:?}");
        assert_eq!(home.crane("runs list --status held").stdout, "");
    }
}

#[test]
fn an_answer_to_the_wrong_workflow_names_the_held_one() {
    let home = Home::new();
    let _node = with_inner_hold(&home);
    let text = home.crane("runs answer last order --data keep").stderr;
    assert!(
        text.contains("order is not held, but order.order.1 is") && !text.contains(":code"),
        "{text}"
    );
    let hint = text.lines().find(|line| line.contains("try-now")).unwrap();
    let tried = home.crane(hint.split_once(": crane ").unwrap().1);
    assert_eq!(tried.code, Some(0), "{tried:?}");
    assert_eq!(home.crane("runs list --status held").stdout, "");
}

#[test]
fn does_not_call_a_workflow_a_tool() {
    let home = Home::new();
    let node = serve(&home);
    let mut run = home.start("run --workflow order");
    let line = run.wait_for("for a worker that serves");
    assert!(!line.contains("tool"), "{line}");
    Function::take(&node).wait_for("go");
    let workers = home.crane("workers").stdout;
    assert!(workers.contains("SERVES"), "{workers}");
}

#[test]
fn watch_says_that_a_run_is_held() {
    let home = Home::new();
    let _node = with_held_run(&home);
    let line = home.start("runs watch last").wait_for("steps are done");
    assert!(line.contains(" is held; "), "{line}");
}

#[test]
fn approves_a_question_that_has_replaced_another_only_by_its_step() {
    let home = Home::new();
    let node = serve(&home);
    let ask = |text: &str, unreached: &[&str]| {
        let mut function = Function::take(&node);
        let after = function.send(json!({}))["after"].take();
        let call = json!({"id": text, "wait": {"approval": text}});
        let entry =
            json!({"after": after, "unreached": unreached, "calls": [call], "suspend": true});
        function.send(entry);
    };
    let mut run = home.start("run --workflow order");
    ask("Pay 5?", &[]);
    assert_eq!(home.crane("runs approve last").code, Some(0));
    ask("Pay 500?", &["Pay 5?"]);
    run.wait_for("Pay 500?");

    let again = home.crane("runs approve last");
    assert!(
        again.code == Some(1) && again.stderr.contains("Pay 500?"),
        "{again:?}"
    );
    let (_, command) = again.stderr.rsplit_once("crane ").unwrap();
    assert_eq!(home.crane(command.trim()).code, Some(0));
}

#[test]
#[ignore = "slow"]
fn shows_code_versions_and_what_no_worker_accepts() {
    let home = Home::new();
    let node = serve(&home);
    let has_row = |text: &str, row: &str| {
        let is_row = |line: &str| line.split_whitespace().eq(row.split(' '));
        assert!(text.lines().any(is_row), "{row} in {text}");
    };
    let mut run = home.start("run --workflow order");
    Function::take_as(&node, "v1").wait_for("a");
    run.wait_for("order.");
    home.crane("runs signal last a");
    Function::take_as(&node, "v2").wait_for("b");
    run.wait_for("order: taken by a worker, with code version v2");
    has_row(&home.crane("runs show last").stdout, "version v2");
    let step = home.crane("runs show last --step order").stderr;
    assert!(
        step.contains("v1 from attempt 1, v2 from attempt 2"),
        "{step}"
    );
    for (version, count) in [("v1", 0), ("v2", 1)] {
        let listed = home.crane(&format!("runs list --code-version {version}"));
        assert_eq!(listed.stdout.matches(version).count(), count, "{listed:?}");
    }

    let schema = json!({"workflow": {}, "input_schema": {"required": ["amount"]}}).to_string();
    let json = "content-type: application/json\r\n";
    let hash = node
        .ask("PUT", "/api/v1/tools/order", json, schema.as_bytes())
        .json()["schema"]
        .take();
    home.crane("runs signal last b");
    let poll = json!({
        "session": "s", "tools": [{"name": "order", "schema": hash}], "workflow_slots": 1, "new_runs": false, "wait": "50ms",
    });
    let hint = "order waits, since no worker accepts its input: amount is required";
    crate::program::process::eventually("the field", || {
        node.post_with("/work", "x-crane-code-version: v3\r\n", &poll);
        home.crane("runs show last").stderr.contains(hint)
    });
    let workers = home.crane("workers").stdout;
    has_row(&workers, "v3 0 1 no");
    has_row(&workers, "v2 1 0 no");
    let worker = home.json("workers -o json")[0].take();
    assert_eq!(
        json!([
            worker["code_version"],
            worker["new_runs"],
            worker["open_runs"]
        ]),
        json!(["v3", false, 0])
    );
    assert_eq!(home.crane("workers --versions -o ids").stdout, "v3\nv2\n");
}

#[test]
fn counts_the_runs_of_versions_without_a_node_and_refuses_an_empty_version() {
    let home = Home::new();
    let node = serve(&home);
    home.crane("run --workflow order --detach");
    Function::take_as(&node, "v1").wait_for("a");
    let all = node.ask("GET", "/api/v1/runs?code_version=", "", b"");
    assert!(all.text().contains("must not be empty"), "{}", all.text());
    drop(node);

    let listed = home.crane("workers --versions -o ids");
    assert_eq!(listed.stdout, "v1\n", "{listed:?}");
    let empty = home.crane("runs list --code-version=");
    assert!(
        empty.code == Some(2) && empty.stderr.contains("must not be empty"),
        "{empty:?}"
    );
}

#[test]
fn answers_held_runs_in_bulk() {
    let home = Home::new();
    let node = serve(&home);
    home.crane("run --workflow order --detach");
    Function::diverge(&node, "visa");
    let kept = home.crane("runs bulk keep --waiting-for diverged --expect 1");
    assert_eq!(
        (kept.code, kept.stdout.trim()),
        (Some(0), "keep: 1 accepted, 0 refused"),
        "{kept:?}"
    );
    let again = home.crane("runs bulk repeat --plan order --expect 1");
    assert!(
        again.code == Some(1) && again.stdout.contains("is not held"),
        "{again:?}"
    );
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

#[test]
fn shows_and_counts_only_the_calls_of_the_function() {
    let home = Home::new();
    let node = serve(&home);
    let mut run = home.start("run --workflow order");
    run.wait_for("accepted: workflow order");
    Function::take(&node).wait_for("go");
    run.wait_for("waiting for the signal go");
    let steps = |options: &str| {
        let shown = home.crane(&format!("runs show last{options}")).stdout;
        shown.lines().filter(|row| row.starts_with("order")).count()
    };
    assert_eq!((steps(""), steps(" --all")), (1, 3));
    let shown = home.crane("runs show last").stdout;
    for part in ["workflow   order", "0 of 1 done", " so far"] {
        assert!(shown.contains(part), "{part} in {shown}");
    }
    let listed = home.crane("runs list").stdout;
    assert!(
        listed.contains(" 0/1 ") && listed.contains("WORKFLOW") && !listed.contains("GOAL"),
        "{listed}"
    );
    assert!(
        home.crane("stats --by workflow")
            .stdout
            .contains("\norder ")
    );

    home.crane("runs cancel last");
    let live = run.end().stderr;
    assert!(!live.contains("order:"), "{live}");
}

#[test]
fn plans_run_checks_the_input_of_a_workflow_unless_the_run_could_succeed() {
    let home = Home::new();
    let node = serve(&home);
    let start = |options: &str| home.crane(&format!("plans run order --detach {options}"));
    let expected = home.crane("run --workflow order --input card=1").stderr;
    for options in ["--input card=1", "--input card=1 --key k"] {
        let refused = start(options);
        assert_eq!((refused.code, &refused.stderr), (Some(2), &expected));
    }
    assert_eq!(home.crane("runs list -o ids").stdout, "");

    let first = start("--key k");
    let schema = json!({"workflow": {}, "input_schema": {"required": ["amount"]}}).to_string();
    let json = "content-type: application/json\r\n";
    node.ask("PUT", "/api/v1/tools/order", json, schema.as_bytes());
    assert_eq!(start("--key other").code, Some(2));
    let again = start("--key k");
    assert_eq!((again.code, again.stdout), (Some(0), first.stdout));
    let later = start("--delay 1h");
    assert!(
        later.code == Some(0) && later.stderr.contains("amount"),
        "{later:?}"
    );
}

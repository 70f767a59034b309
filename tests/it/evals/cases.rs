//! `crane eval export` and `--cases`.

use super::*;

fn export(desk: &Desk, node: &Serving, last: usize) -> String {
    let line = format!("eval export --last {last} --server {}", node.url());
    let ended = desk.home.crane(&line);
    assert_says(&ended, 0, &["exported"]);
    ended.stdout
}

#[test]
fn exported_cases_are_evaluated_without_their_node() {
    let desk = Desk::new();
    let (node, runs) = desk.serve(2);
    let lines = export(&desk, &node, 2);
    node.kill();
    let first: Value = serde_json::from_str(lines.lines().next().unwrap()).unwrap();
    assert_eq!(
        json!([
            first["run_id"],
            first["input"],
            first["result"],
            first["labels"]["odd"]
        ]),
        json!([runs[1], {"ticket": 1}, "It has shipped.", "1"])
    );
    // As an editor on Windows leaves it, and with each case twice.
    let edited = format!("\u{feff}{}\r\n", lines.replace('\n', "\r\n"));
    desk.home.file("cases.jsonl", edited.repeat(2));
    let eval = |options| {
        desk.home
            .crane(&format!("eval run --cases cases.jsonl --json {options}"))
    };
    let counts = json_of(&eval("--max-diverged 0"), 0)["counts"].take();
    assert_eq!([&counts["cases"], &counts["same"]], [2, 2]);
    assert_eq!(desk.requests(), (4, 2));
    let worse = "--plan rude.json --score polite.json --min polite=1";
    assert_eq!(json_of(&eval(worse), 1)["scores"]["polite"]["worse"], 1);
    assert_eq!(json_of(&eval("--label odd=0"), 0)["counts"]["cases"], 1);
    assert_eq!(desk.requests(), (8, 2));
    assert!(!desk.home.path("crane-data").exists());
}

#[test]
fn a_case_has_its_children_its_large_values_and_the_tools_of_workers() {
    let home = Home::new();
    let step = json!({"id": "a", "tool": "shout", "for_each": [1, 2], "child_runs": true, "input": {"text": "${input.text}"}});
    let run = json!({"plan": {"steps": [step]}, "input": {"text": "x".repeat(40_000)}});
    let node = Serving::start(&home);
    let server = node.url();
    let worker = home.start(&format!("work --tool shout --server {server} -- cat"));
    eventually("the tool is declared", || {
        node.get("/tools/shout").status == 200
    });
    assert_eq!(
        node.post("/runs?wait=60s", &run).json()["status"],
        "completed"
    );
    let exported = home.crane(&format!("eval export --last 1 --server {server}"));
    drop((worker, node));
    home.file("cases.jsonl", exported.stdout);
    let report = json_of(&home.crane("eval run --cases cases.jsonl --json"), 0);
    assert_eq!(report["counts"]["same"], 1, "{report}");
}

#[test]
fn a_case_without_its_credentials_fits_the_plan_that_has_them() {
    let home = Home::new();
    let input = json!({"headers": {"Authorization": "Bearer s3cret"}});
    let plan = json!({"steps": [{"id": "a", "tool": "ping", "input": input}]});
    let node = Serving::start(&home);
    let server = node.url();
    let worker = home.start(&format!("work --tool ping --server {server} -- echo 1"));
    eventually("the tool is declared", || {
        node.get("/tools/ping").status == 200
    });
    let run = node.post("/runs?wait=60s", &json!({"plan": plan})).json();
    assert_eq!(run["status"], "completed");
    let exported = home.crane(&format!("eval export --last 1 --server {server}"));
    drop((worker, node));
    home.file("cases.jsonl", exported.stdout);
    home.file("plan.json", plan.to_string());
    let report = json_of(
        &home.crane("eval run --cases cases.jsonl --plan plan.json --json"),
        0,
    );
    assert_eq!(report["counts"]["same"], 1, "{report}");
}

#[test]
fn a_damaged_line_is_named() {
    let desk = Desk::new();
    let good = export(&desk, &desk.serve(1).0, 1);
    let middle = good.len() - 200;
    let other = if good.as_bytes()[middle] == b'A' {
        'B'
    } else {
        'A'
    };
    let flipped = format!("{}{other}{}", &good[..middle], &good[middle + 1..]);
    for (content, error) in [
        (
            format!("{good}\n{}", &good[..middle]),
            "cases.jsonl:3: not a case",
        ),
        (
            format!("{good}{flipped}"),
            "cases.jsonl:2: the journal is damaged",
        ),
        ("{\"input\": 1}".to_owned(), "cases.jsonl:1: not a case"),
        ("\n".to_owned(), "cases.jsonl has no cases"),
    ] {
        desk.home.file("cases.jsonl", content);
        assert_says(
            &desk.home.crane("eval run --cases cases.jsonl"),
            2,
            &[error],
        );
    }
}

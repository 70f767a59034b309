//! What an evaluation calls, and what it leaves behind.

use super::*;
use crate::program::terminal::Terminal;

#[test]
fn unchanged_runs_are_the_same_without_a_call() {
    // The evaluation has more steps than that.
    let desk = Desk::with("[limits]\nsteps = 6\n");
    let (node, runs) = desk.serve(3);
    let report = desk.report(&node, "--last 9 --usd 0 --max-cost-ratio 1", 0);
    assert_eq!(desk.requests(), (6, 3));
    assert_eq!(
        [&report["counts"]["cases"], &report["counts"]["same"]],
        [3, 3]
    );
    let cost = json!({"before_usd": 0.06, "after_usd": 0.06, "ratio": 1.0, "spent_usd": 0.0});
    assert_eq!(report["cost"], cost);
    // The first evaluation is no case of the next one.
    let again = desk.report(&node, "--last 2", 0);
    assert_eq!(
        [&again["cases"][0]["source"], &again["cases"][1]["source"]],
        [&runs[2], &runs[1]]
    );
    let chosen = desk.report(
        &node,
        &format!("--run {:.30} --run {}", runs[0], runs[0]),
        0,
    );
    assert_eq!(chosen["counts"]["cases"], 1);
    assert_eq!(desk.report(&node, "--label odd=0", 0)["counts"]["same"], 2);
}

#[test]
fn no_request_reaches_a_tool_though_a_fork_makes_one() {
    let desk = Desk::new();
    let (node, runs) = desk.serve(2);
    let ended = desk.eval(&node, "--last 2 --plan other.json --max-diverged 0.5");
    let texts = [
        "2 diverged",
        "called    http",
        "/1001",
        "recorded  http",
        "because   the source has not called http with this input",
        "0.5: missed with 1",
    ];
    assert_says(&ended, 1, &texts);
    let report = desk.report(&node, "--last 2 --plan other.json", 0);
    let nearest = &report["cases"][0]["miss"]["nearest"]["input"]["url"];
    assert!(nearest.as_str().unwrap().ends_with("/1"), "{report}");
    let next = desk.report(&node, "--last 2 --plan other.json --on-miss next", 0);
    assert_eq!(next["counts"]["approximate"], 2);
    let shown = desk.eval(&node, "--last 2 --plan other.json --on-miss next");
    assert_says(&shown, 0, &texts[1..4]);
    assert_eq!(desk.requests().1, 2);

    let fork = json!({"plan": plan("other")});
    node.post(&format!("/runs/{}/fork?wait=60s", runs[0]), &fork);
    assert_eq!(desk.requests().1, 3);
}

#[test]
fn a_comparison_marks_the_first_difference() {
    let desk = Desk::new();
    let (node, runs) = desk.serve(2);
    let order = json!({"runs": [runs[1]], "plan": plan("rude")});
    let key = "idempotency-key: k\r\n";
    let run = node.post_with("/evals?wait=60s", key, &order).json();
    let repeated = node.post_with("/evals", key, &order);
    assert_eq!(
        (repeated.status, &repeated.json()["run_id"]),
        (200, &run["run_id"])
    );
    let replay = run["result"]["cases"][0]["replay"].as_str().unwrap();
    let both = node.get(&format!("/runs/{replay}/comparison")).json();
    assert_eq!(
        json!([
            both["outcome"],
            both["first_difference"],
            both["source"]["result"],
            both["replay"]["result"]
        ]),
        json!(["changed", 0, "It has shipped.", "Wait, you fool."])
    );
    let kept = both["replay"]["calls"].as_array().unwrap().iter();
    assert_eq!(
        Vec::from_iter(kept.map(|call| &call["kept"])),
        [false, true, false]
    );
    let progress = node
        .get(&format!("/evals/{}", run["run_id"].as_str().unwrap()))
        .json();
    assert_eq!(
        json!([
            progress["done"],
            progress["total"],
            progress["request"]["plan"],
            progress["summary"]["passed"]
        ]),
        json!([1, 1, {"name": "desk"}, true])
    );
    assert_eq!(
        node.get(&format!("/runs/{}/comparison", runs[0])).status,
        409
    );
}

#[test]
fn replays_and_scorers_are_in_no_list_and_are_erased_with_their_source() {
    let desk = Desk::new();
    let (node, runs) = desk.serve(1);
    let report = desk.report(&node, "--last 1 --plan rude.json --score polite.json", 0);
    let listed = |query: &str| {
        node.get(&format!("/runs{query}"))
            .json()
            .as_array()
            .unwrap()
            .len()
    };
    assert_eq!((listed(""), listed("?label=eval=run")), (1, 1));
    let erased = node.post(&format!("/runs/{}/erase?wait=60s", runs[0]), &json!({}));
    assert_eq!(erased.json()["result"]["runs"], 4);
    let id = report["run_id"].as_str().unwrap();
    let events = node.get(&format!("/runs/{id}")).text();
    assert!(
        events.contains(&runs[0]) && !events.contains("shipped"),
        "{events}"
    );
}

#[test]
fn selects_runs_by_their_scores_and_their_plan() {
    let desk = Desk::new();
    let (node, runs) = desk.serve(2);
    let score = format!("runs score {} helpful 0.2 --server {}", runs[0], node.url());
    assert_says(&desk.home.crane(&score), 0, &[]);
    let report = desk.report(&node, "--scored helpful<0.5 --of-plan desk", 0);
    assert_eq!(report["counts"]["cases"], 1);
    assert_eq!(report["cases"][0]["source"], runs[0]);
}

#[test]
fn a_terminal_shows_each_case_that_is_done() {
    let desk = Desk::new();
    let (node, _) = desk.serve(3);
    let line = format!("eval run --last 3 --plan slow.json --server {}", node.url());
    let mut command = desk.home.command(line.split(' '));
    command.env("TERM", "xterm");
    let (terminal, mut child) = Terminal::start(command);
    terminal.wait_for("1/3 cases");
    desk.hold.release();
    assert!(child.wait().unwrap().success());
}

#[test]
fn works_on_a_data_directory() {
    let desk = Desk::new();
    assert_eq!(
        desk.home.crane("run kind.json --input ticket=1").code,
        Some(0)
    );
    let ended = desk.home.crane("eval run --last 1 --plan rude.json");
    assert_says(
        &ended,
        0,
        &["1 case: 1 changed", "after     \"Wait, you fool.\""],
    );
}

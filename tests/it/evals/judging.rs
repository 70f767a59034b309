//! Scores, thresholds and exit codes.

use super::*;

#[test]
fn a_worse_prompt_misses_its_threshold() {
    let desk = Desk::new();
    let (node, runs) = desk.serve(4);
    let options = "--last 4 --plan rude.json --score polite.json --min polite";
    let texts = [
        "Worse: 2 cases",
        &runs[1],
        "polite 1 -> 0",
        "{\"ticket\":3}",
        "2 same, 2 changed",
    ];
    assert_says(&desk.eval(&node, &format!("{options}=0.9")), 1, &texts);
    let report = desk.report(&node, &format!("{options}=0.5"), 0);
    let change = json!({"before": 1.0, "after": 0.5, "better": 0, "worse": 2});
    assert_eq!(report["scores"]["polite"], change);
    assert_eq!(desk.requests(), (3 * 8, 4));
}

#[test]
fn watching_an_evaluation_shows_that_it_has_not_passed() {
    let desk = Desk::new();
    let (node, _) = desk.serve(1);
    let report = desk.report(&node, "--last 1 --score polite.json --min polite=2", 1);
    let id = report["run_id"].as_str().unwrap();
    let watch = format!("runs watch {id} --server {}", node.url());
    assert_says(&desk.home.crane(&watch), 0, &["not passed"]);
}

#[test]
fn diverged_cases_count_as_zero() {
    let desk = Desk::new();
    let (node, _) = desk.serve(2);
    let options =
        "--last 2 --plan other.json --score polite.json --min polite=0.1 --max-cost-ratio 2";
    let thresholds = desk.report(&node, options, 1)["thresholds"].take();
    assert_eq!(
        thresholds,
        json!([
            {"name": "min.polite", "limit": 0.1, "value": 0.0, "passed": false},
            {"name": "max_cost_ratio", "limit": 2.0, "value": null, "passed": false},
        ])
    );
}

#[test]
fn a_swapped_model_is_compared_with_a_baseline_by_a_stored_scorer() {
    let desk = Desk::new();
    let (node, _) = desk.serve(2);
    let mut counting = scorer(&json!({"calls": "${input.calls | length}"}));
    counting["input"] = json!({"calls": []});
    desk.home.file("counting.json", counting.to_string());
    let stored = format!("plans put count counting.json --server {}", node.url());
    assert_says(&desk.home.crane(&stored), 0, &[]);
    let options = "--last 2 --model smart=cheap --baseline --score count --max-cost-ratio 0.2";
    let report = desk.report(&node, options, 0);
    let cost = json!({"before_usd": 0.04, "after_usd": 0.004, "ratio": 0.1, "spent_usd": 0.044});
    assert_eq!(report["cost"], cost);
    assert_eq!(report["scores"]["calls"]["baseline"], 3.0);
    assert_eq!(desk.requests(), (12, 2));
}

#[test]
#[ignore = "slow"]
fn what_was_not_measured_does_not_pass() {
    let desk = Desk::new();
    let (node, _) = desk.serve(1);
    desk.home
        .file("words.json", scorer(&json!({"polite": "yes"})).to_string());
    let failing =
        json!({"steps": [{"id": "a", "tool": "calculator", "input": {"expression": "1/0"}}]});
    desk.home.file("failing.json", failing.to_string());
    for (options, error) in [
        (
            "--score polite.json --min polit=0",
            "no scorer gave the score \"polit\"; they gave polite",
        ),
        (
            "--score words.json",
            "scorers[0] returned a string as a score",
        ),
        (
            "--score polite.json --score polite.json",
            "as another scorer did",
        ),
        ("--score failing.json", "no run got a score"),
        ("--model smrt=cheap", "no case uses the model \"smrt\""),
    ] {
        let ended = desk.eval(&node, &format!("--last 1 {options}"));
        assert_says(&ended, 2, &[error, "incomplete"]);
    }
    let ended = desk.eval(&node, "--last 1 --score polite.json --score failing.json");
    assert_says(
        &ended,
        0,
        &[
            "warning: a scorer failed in 1 of 1",
            "scorers[1] failed in run",
        ],
    );
}

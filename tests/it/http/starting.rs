//! Schedules and concurrency keys of a node that is killed again and again.

use std::time::{Duration, Instant};

use super::*;
use crate::program::process::eventually;
use crate::service::starts::{check_ticks, check_turns};

/// The runs that match, oldest first, once there are so many.
fn at_least(serving: &Serving, query: &str, count: usize) -> Vec<Value> {
    let begun = Instant::now();
    loop {
        let runs = serving
            .get(&format!("/runs?limit=100&view=summary&{query}"))
            .json();
        let runs = Vec::from_iter(runs.as_array().unwrap().iter().rev().cloned());
        if runs.len() >= count {
            return runs;
        }
        assert!(begun.elapsed() < Duration::from_secs(60), "{runs:?}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
#[ignore = "slow"]
fn each_tick_has_one_run_over_kills() {
    let home = Home::new();
    let plan = home.file(
        "p.yaml",
        "{schedule: {every: 1s, catch_up: all, overlap: allow}, steps: [{id: a, wait: 1100ms}]}",
    );
    let stored = home.json(&format!("plans put p {plan} -o json --data d"));
    // It takes longer than a tick, and starts no other run.
    assert_eq!(
        home.json(&format!("run {plan} -o json --data d"))["status"],
        "completed"
    );
    assert_eq!(
        home.json("schedules -o json --data d")[0]["started_total"],
        0
    );
    for count in 1..5 {
        let serving = Serving::start(&home);
        at_least(&serving, "label=schedule=p", count);
        serving.kill();
    }
    let serving = Serving::start(&home);
    let runs = at_least(&serving, "label=schedule=p", 5);
    assert!(text(&runs[0]["scheduled_at"]) <= text(&stored["schedule"]["next_ticks"][0]));
    assert_eq!(check_ticks(&Vec::from_iter(&runs)), [""; 0]);
    assert_eq!(
        check_ticks(&[&runs[0], &runs[0], &runs[2]]).len(),
        2,
        "the check can fail"
    );
    assert_eq!(
        home.json("schedules pause p -o json --data d")["paused"],
        true
    );
    assert_eq!(
        home.json("schedules run p -o json --data d")["labels"]["schedule"],
        "p"
    );
    serving.kill();
    assert_eq!(
        home.json("schedules show p -o json --data d")["paused"],
        true
    );
    assert_eq!(
        home.json("schedules resume p -o json --data d")["paused"],
        false
    );
}

#[test]
#[ignore = "slow"]
fn shows_the_last_failure_and_counts_skipped_ticks() {
    let home = Home::new();
    let steps = "[{id: a, wait: 1500ms}, {id: b, depends_on: [a], tool: calculator, input: {expression: 1/0}}]";
    let plan = home.file(
        "p.yaml",
        format!("{{schedule: {{every: 1s}}, steps: {steps}}}"),
    );
    let serving = Serving::start(&home);
    home.json(&format!("plans put p {plan} -o json --data d"));
    eventually("a tick is skipped", || {
        let metrics = String::from_utf8(serving.ask("GET", "/metrics", "", b"").body).unwrap();
        !metrics.contains("crane_schedule_skipped_total{reason=\"overlap\"} 0")
            && metrics.contains("crane_schedule_skipped_total{reason=\"overlap\"}")
    });
    home.json("schedules pause p -o json --data d");
    let shows_failure = || {
        home.crane("schedules show p --data d")
            .stdout
            .contains("failed: b: ")
    };
    eventually("the last run has failed", shows_failure);
    serving.kill();
    assert!(shows_failure(), "without a server");
}

/// Submits runs of one key, and kills the node while they take their turns.
fn turns_over_kills(limit: usize) -> Vec<String> {
    let home = Home::new();
    let mut serving = Serving::start(&home);
    let steps = json!([{ "id": "a", "wait": { "signal": "go" } }, { "id": "b", "wait": "30ms" }]);
    let message =
        json!({ "plan": { "concurrency": { "key": "k", "limit": limit }, "steps": steps } });
    let runs = [(); 20].map(|()| serving.submit(&message));
    at_least(&serving, "status=waiting", limit);
    for run in runs.iter().rev() {
        serving.post(&format!("/runs/{run}/signals/go"), &json!({}));
    }
    for count in [0, 3, 7, 12] {
        at_least(&serving, "status=completed", count);
        serving.kill();
        serving = Serving::start(&home);
    }
    let runs = at_least(&serving, "status=completed", runs.len());
    serving.kill();
    assert_eq!(home.crane("check --data d").code, Some(0));
    check_turns(&Vec::from_iter(&runs))
}

#[test]
#[ignore = "slow"]
fn runs_of_a_key_take_turns_over_kills() {
    assert_eq!(turns_over_kills(1), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn the_check_of_turns_fails_with_a_higher_limit() {
    assert_ne!(turns_over_kills(2), [""; 0]);
}

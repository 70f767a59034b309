//! Marking unknown outcomes as checked, through the node that owns nothing.

use serde_json::{Value, json};

use super::super::{Bench, sleeper};
use super::Pair;

/// A run whose step `pay` ends with an unknown outcome.
fn payment(on_error: &str) -> Value {
    json!({ "plan": { "steps": [
        { "id": "pay", "tool": "sleep", "input": { "milliseconds": 600_000 }, "timeout": "1s",
          "delivery": "at_most_once", "on_error": on_error },
    ] } })
}

fn path(run: &Value, rest: &str) -> String {
    format!("/runs/{}{rest}", run["run_id"].as_str().unwrap())
}

async fn unchecked(bench: &Bench) -> usize {
    let listed = bench.get("/runs?unknown_outcomes=true").await.json();
    listed.as_array().unwrap().len()
}

#[tokio::test]
async fn keeps_a_repeated_check_and_changes_nothing_else() {
    let pair = Pair::new().await;
    let run = pair.a.ended(&payment("continue")).await;
    assert_eq!(run["status"], "completed", "{run}");
    let mut expected = pair.a.get(&path(&run, "")).await.json();
    assert_eq!(unchecked(&pair.b).await, 1);

    let mark = path(&run, "/mark-checked");
    let long = json!({ "comment": "x".repeat(1_001) });
    pair.a.post(&mark, &long).await.invalid();
    let first = pair.a.post(&mark, &json!({ "comment": "paid" })).await;
    assert_eq!(first.status, 200, "{first:?}");
    expected["outcomes_checked"] = first.json()["outcomes_checked"].clone();
    expected["outcome_checks"] = json!([expected["outcomes_checked"]]);
    assert_eq!(expected["outcomes_checked"]["comment"], "paid");
    for bench in [&pair.a, &pair.b] {
        assert_eq!(unchecked(bench).await, 0);
        for body in [json!({ "comment": "paid" }), json!({})] {
            assert_eq!(bench.post(&mark, &body).await.json(), expected);
        }
    }
}

#[tokio::test]
async fn keeps_all_checks_and_withdraws_also_at_the_limit() {
    let pair = Pair::new().await;
    let run = pair.a.ended(&payment("continue")).await;
    let mark = path(&run, "/mark-checked");
    for number in 0..crane_core::limits::CHECKS_PER_ROUND {
        let comment = format!("finding {number}");
        pair.a.post(&mark, &json!({ "comment": comment })).await;
        let shown = pair.b.get(&path(&run, "")).await.json();
        assert_eq!(shown["outcomes_checked"]["comment"], comment);
    }
    let refused = pair.a.post(&mark, &json!({ "comment": "more" })).await;
    refused.refused(409, "conflict");
    assert_eq!(pair.a.post(&mark, &json!({})).await.status, 200);

    for bench in [&pair.a, &pair.b] {
        let withdrawn = bench.post(&mark, &json!({ "withdraw": true })).await.json();
        assert_eq!(withdrawn.get("outcomes_checked"), None);
        let checks = withdrawn["outcome_checks"].as_array().unwrap();
        assert_eq!(checks.len(), crane_core::limits::CHECKS_PER_ROUND + 1);
        assert_eq!(checks[0]["comment"], "finding 0");
        assert_eq!(checks.last().unwrap()["withdrawn"], true);
        assert_eq!(unchecked(bench).await, 1);
    }
}

#[tokio::test]
async fn previews_an_unknown_outcome_also_when_it_is_checked() {
    let pair = Pair::new().await;
    let run = pair.a.ended(&payment("continue")).await;
    pair.a.post(&path(&run, "/mark-checked"), &json!({})).await;
    let preview = path(&run, "/fork?preview");
    let same = pair.a.post(&preview, &json!({})).await.json();
    assert_eq!(same["unknown_outcomes"], json!(["pay"]));
    let edits = json!({ "plan": { "steps": [{ "id": "mail", "tool": "echo" }] } });
    let without = pair.a.post(&preview, &edits).await.json();
    assert_eq!(without["called"], json!(["mail"]));
    assert_eq!(without.get("unknown_outcomes"), None);
    let fork = pair.a.post(&path(&run, "/fork"), &json!({})).await;
    assert_eq!(fork.status, 201, "{fork:?}");
}

#[tokio::test]
#[ignore = "slow"]
async fn needs_a_new_check_after_a_retry() {
    let pair = Pair::new().await;
    let run = pair.a.ended(&payment("fail")).await;
    pair.a.post(&path(&run, "/mark-checked"), &json!({})).await;
    assert_eq!(unchecked(&pair.a).await, 0);

    let retry = path(&run, "/retry");
    let unnamed = pair.a.post(&retry, &json!({})).await;
    unnamed.refused(409, "conflict");
    pair.a.post(&retry, &json!({ "repeat": ["pay"] })).await;
    let id = run["run_id"].as_str().unwrap().parse().unwrap();
    pair.b.api.node.runtime().ended(id).await.unwrap();
    assert_eq!(unchecked(&pair.a).await, 1);
}

#[tokio::test]
async fn refuses_a_check_when_there_is_nothing_to_check() {
    let pair = Pair::new().await;
    let ended = pair.a.ended(&json!({ "prompt": "calculate 1" })).await;
    let running = pair.a.post("/runs", &sleeper()).await.json();
    for run in [ended, running] {
        let refused = pair.a.post(&path(&run, "/mark-checked"), &json!({})).await;
        refused.refused(409, "conflict");
    }
}

//! Runs with an unknown outcome are found behind more runs than a search reads.

use crane_core::run::{Input, Submission};
use crane_core::{Epoch, Run, RunId, limits};
use crane_store::{Append, Filter, Page, Write, commit};

use super::*;

/// Stores cancelled copies of a run that are newer than it, as a version does that knows nothing of the index.
async fn add_older_versions_runs(bench: &Bench, like: &Run, count: usize) {
    let (store, limits) = (bench.api.node.store(), crane_core::Limits::default());
    let writes = (0..count as u64).map(|number| {
        let mut run = Run::empty(RunId::from_time(number, [7; 10]));
        let submission = Submission {
            inheritance: None,
            accepted: like.accepted.as_deref().unwrap().clone(),
            plan: like.plan.clone(),
        };
        let inputs = [Input::Submit(Box::new(submission)), Input::Cancel];
        let (turn, _) = run.turn(inputs, like.completed_at.unwrap(), &limits);
        let mut append = Append::new(Epoch(1), &run, &turn.records);
        append.summary.is_certain = false;
        commit(store, Write::Append(append))
    });
    for write in writes {
        write.await.unwrap();
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn lists_counts_and_bulk_actions_find_a_run_behind_any_number() {
    let bench = Bench::new().await;
    let runtime = bench.api.node.runtime();
    let payment = json!({ "plan": { "steps": [
        { "id": "pay", "tool": "sleep", "input": { "milliseconds": 600_000 }, "timeout": "10ms",
          "delivery": "at_most_once" },
    ] } });
    let id = bench.ended(&payment).await["run_id"].take();
    let run = runtime.load(id.as_str().unwrap().parse().unwrap()).await;
    let in_doubt = async || {
        let filter = Filter {
            in_doubt: true,
            ..Filter::default()
        };
        runtime.list(filter, Page::new(0, 0)).await.unwrap().total
    };
    bench.ended(&one("echo", &json!({}))).await;
    assert_eq!(in_doubt().await, 1);
    add_older_versions_runs(&bench, &run.unwrap().unwrap(), limits::SEARCHED_RUNS).await;
    assert_eq!(in_doubt().await, 1 + limits::SEARCHED_RUNS);

    let listed = bench.get("/runs?unknown_outcomes=true").await;
    assert_eq!(each(&listed.json(), "run_id"), json!([id]));
    assert_eq!(listed.header("x-total-count"), "1");
    assert!(!listed.headers.contains_key("x-next"));
    assert_eq!(in_doubt().await, 1, "the others are not read again");

    let order = json!({ "action": "cancel", "filter": { "unknown_outcomes": true }, "expect": 1 });
    let applied = bench.post("/runs/bulk", &order).await;
    assert_eq!(applied.status, 202, "{applied:?}");
}

//! Workloads for the features that start runs: concurrency keys, schedules and subscriptions.

#[path = "../../../../tests/it/service/starts.rs"]
mod starts;

use crane_core::{RunId, Timestamp};
use serde_json::{Value, json};

use super::steps::{self, cancel, chain, completed, effect, ended_as, submit};
use crate::checks::{eventually, journal};
use crate::cluster::http::Request;
use crate::cluster::tools;
use crate::faults::retention;
use crate::world::scheduler::{Process, true_time};
use crate::world::setup::START;
use crate::world::{below, ensure, now, one_in, setup, sleep, sleep_until};

/// The runs of a concurrency key take turns, in the order of their submission.
pub(super) async fn keys() {
    sleep_until(START).await;
    let mut request = chain([effect("a")]);
    request["plan"]["concurrency"] = json!({ "key": "one" });
    let mut cases = Vec::new();
    while now() < setup().end {
        let run = submit(&format!("keys{}", cases.len()), &request).await;
        let case = Process::outside().spawn(async move {
            if one_in(4) {
                cancel(run).await;
                ended_as(run, &["completed", "cancelled"]).await;
            } else {
                completed(run).await;
            }
            retention::release(run);
        });
        cases.push((run, case));
        sleep(below(700)).await;
    }
    let mut turns = Vec::new();
    for (run, case) in cases {
        case.await.expect("a panic ends the seed");
        turns.extend(turn_of(run));
    }
    for pair in turns.windows(2) {
        let wrong = starts::check_turns(&[&pair[0], &pair[1]]);
        ensure!(
            wrong.is_empty(),
            pair[1]["run_id"].as_str().unwrap_or_default(),
            "breaks its key: {}",
            wrong[0]
        );
    }
}

/// The period in which a run held its concurrency key, in simulated time without clock skew.
fn turn_of(run: RunId) -> Option<Value> {
    journal::look(run, |journal| {
        let first = journal
            .entries
            .iter()
            .find(|entry| entry.record.event.name() == "step_started")?;
        let [from, to] = [first, journal.entries.last()?]
            .map(|entry| Timestamp(entry.at as i64 * 1_000).to_string());
        Some(json!({ "run_id": run, "started_at": from, "completed_at": to }))
    })
}

/// Each tick starts one run.
pub(super) async fn schedule() {
    let schedule = json!({ "every": "1s", "overlap": "allow", "catch_up": "all" });
    Request::put(
        "plans/tick",
        json!({ "schedule": schedule, "steps": [effect("a")] }),
    )
    .send()
    .await;
    sleep_until(setup().end).await;
    let end = Timestamp(0).after(true_time());
    let ticks = || {
        let tick_of =
            |run: RunId| journal::look(run, |journal| journal.run.accepted.as_ref()?.scheduled_at);
        Vec::from_iter(
            journal::labeled("schedule", "tick")
                .into_iter()
                .filter_map(tick_of),
        )
    };
    eventually("tick", "does not catch up", || {
        ticks().iter().any(|tick| *tick > end)
    })
    .await;
    eventually("tick", "has a tick without a run, or with two", || {
        let runs = Vec::from_iter(
            ticks()
                .iter()
                .map(|tick| json!({ "scheduled_at": tick.to_string() })),
        );
        starts::check_ticks(&Vec::from_iter(&runs)).is_empty()
    })
    .await;
    Request::post("plans/tick/pause", "").send().await;
}

/// Each subscribed event is delivered.
pub(super) async fn notifications() {
    let labels = json!({ "reported": "yes" });
    let subscription =
        json!({ "url": "https://shop.invalid/", "events": ["run.completed"], "labels": labels });
    Request::put("subscriptions/shop", subscription)
        .send()
        .await;
    steps::every(1_500, |number| {
        let mut request = chain([effect("a")]);
        request["labels"] = labels.clone();
        async move {
            let run = submit(&format!("notifications{number}"), &request).await;
            completed(run).await;
            eventually(run, "is never reported", || tools::was_notified(run)).await;
        }
    })
    .await;
}

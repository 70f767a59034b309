//! Helpers that the workloads share: starting cases, building plans, and waiting for runs.

use crane_core::RunId;
use serde_json::{Value, json};

use crate::checks::{Situation, in_time, journal, outcomes};
use crate::cluster::client::text;
use crate::cluster::http::Request;
use crate::world::scheduler::Process;
use crate::world::setup::START;
use crate::world::{Millis, below, ensure, now, setup, sleep, sleep_until};

/// Starts numbered cases with pauses of up to `gap` until the load ends, and waits for all of them. Returns their number.
pub(crate) async fn count_every<F>(gap: Millis, case: impl Fn(usize) -> F) -> usize
where
    F: Future<Output = ()> + Send + 'static,
{
    sleep_until(START).await;
    let mut cases = Vec::new();
    while now() < setup().end {
        cases.push(Process::outside().spawn(case(cases.len())));
        sleep(below(gap / setup().load)).await;
    }
    for case in &mut cases {
        case.await.expect("a panic ends the seed");
    }
    cases.len()
}

pub(crate) async fn every<F>(gap: Millis, case: impl Fn(usize) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    count_every(gap, case).await;
}

/// A step that calls the tool `effect`.
pub(crate) fn effect(id: &str) -> Value {
    json!({ "id": id, "tool": "effect" })
}

/// The request for a run whose steps follow one another.
pub(crate) fn chain(steps: impl IntoIterator<Item = Value>) -> Value {
    let mut steps = Vec::from_iter(steps);
    for at in 1..steps.len() {
        steps[at]["depends_on"] = json!([steps[at - 1]["id"]]);
    }
    json!({ "plan": { "steps": steps } })
}

pub(crate) fn submission(key: &str, request: &Value) -> Request {
    Request::post("runs?view=summary", request).key(key)
}

pub(crate) async fn submit(key: &str, request: &Value) -> RunId {
    submission(key, request).send().await.run()
}

/// Cancels a run, which may have ended.
pub(crate) async fn cancel(run: RunId) {
    Request::new("DELETE", format!("runs/{run}"), "")
        .allow(&[409])
        .send()
        .await;
}

/// Waits until the store has a run's end, checks its outcomes, and returns the run as the API shows it.
pub(crate) async fn ended(run: RunId) -> Value {
    journal::until(run, "never ends", |journal| journal.run.status().is_ended()).await;
    outcomes::check(run);
    let seq = journal::look(run, |journal| journal.run.seq.0);
    let shown = Request::get(format!("runs/{run}")).send().await.json;
    ensure!(
        shown["seq"].as_u64() >= Some(seq),
        run,
        "is shown before its stored end: {shown}"
    );
    shown
}

/// Waits for a run's end, as `ended` does, and checks that its status is one of `expected`. A failure with an unknown
/// outcome counts as `unknown`.
pub(crate) async fn ended_as(run: RunId, expected: &[&str]) -> Value {
    let shown = ended(run).await;
    let status = if outcomes::was_unknown(run) && shown["status"] == "failed" {
        "unknown"
    } else {
        text(&shown["status"])
    };
    ensure!(
        expected.contains(&status),
        run,
        "ends as {status} instead of {expected:?}: {}",
        shown["error"]
    );
    shown
}

pub(crate) async fn completed(run: RunId) -> Value {
    ended_as(run, &["completed"]).await
}

/// Follows a run to its end, and returns the last text that it has streamed. Neither events nor text may have a gap, and no
/// event may repeat.
pub(crate) async fn follow(run: RunId) -> String {
    let following = async {
        let mut last = 0;
        loop {
            let request = Request::get(format!("runs/{run}/events")).header("last-event-id", last);
            let (mut stream, mut streamed) = (request.stream().await, String::new());
            while let Some(event) = stream.event().await {
                if event.name == "step_delta" {
                    let from = event.data["from"].as_u64().unwrap_or(0) as usize;
                    ensure!(
                        from <= streamed.len(),
                        run,
                        "streams {} after {streamed:?}",
                        event.data
                    );
                    streamed.replace_range(from.., text(&event.data["text"]));
                }
                let Some(seq) = event.id else { continue };
                ensure!(seq == last + 1, run, "streams event {seq} after {last}");
                journal::require_durable(run, seq);
                let stored = journal::look(run, |journal| {
                    journal.entries[last as usize].record.event.clone()
                });
                ensure!(
                    stored.name() == event.name,
                    run,
                    "streams event {seq} as {}",
                    event.name
                );
                if stored.is_terminal() {
                    return streamed;
                }
                if event.name == "step_started" {
                    streamed.clear();
                }
                last = seq;
            }
            Situation::StreamResumed.count_if(last > 0);
            sleep(100).await;
        }
    };
    in_time(run, "has a follower that never hears its end", following).await
}

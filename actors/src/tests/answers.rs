//! Answers to very many runs that wait, on a node whose slots are all taken.

use std::collections::BTreeSet;

use crane_core::run::{Signal, SignalKind, SignalTo};
use crane_core::{Json, Limits, RunStatus};
use futures_util::future::join_all;
use serde_json::json;

use super::{Node, one};
use crate::observe::metrics::ActorKind;

/// As many calls of `block` may run at the same time.
const SLOTS: u64 = 2;
const RUNS: usize = 2_000;

/// Run actors that are alive.
fn actors(node: &Node) -> u64 {
    let tree = node.runtime.supervision();
    let runs = tree.kinds.iter().find(|view| view.kind == ActorKind::Run);
    runs.map_or(0, |runs| runs.alive)
}

pub(super) fn go(number: usize) -> Signal {
    Signal {
        to: SignalTo::Name("go".into()),
        data: Json::from_value(&json!(number)),
        by: None,
        key: None,
        kind: SignalKind::Any,
        sender: Default::default(),
    }
}

pub(super) async fn wait_for_actors(node: &Node, count: u64) {
    while actors(node) != count {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn answers_to_sleeping_runs_need_no_slot_and_take_none() {
    let limits = Limits {
        active_runs: 2,
        ..Limits::default()
    };
    let node = Node::with(limits).await;
    let plan = json!({ "steps": [
        { "id": "w", "wait": { "signal": "go" } },
        { "id": "after", "tool": "effect", "input": { "got": "${steps.w.output}" } },
    ] });
    let mut runs = Vec::new();
    for _ in 0..RUNS {
        runs.push(node.submit(plan.clone()).await);
    }
    for run in &runs {
        node.wait_for(*run, |event| event.name() == "step_waiting")
            .await;
    }
    wait_for_actors(&node, 0).await;
    for _ in 0..SLOTS {
        node.submit(one("block")).await;
        node.world.wait_begun().await;
    }

    let answers = runs.iter().zip(0..);
    let answers = answers.map(|(run, number)| node.runtime.signal(*run, go(number)));
    for answer in join_all(answers).await {
        answer.unwrap();
    }
    // Each of these runs could continue now, and has no actor while it waits for a slot.
    wait_for_actors(&node, SLOTS).await;
    assert!(node.world.effects().is_empty());

    node.world.open.add_permits(2);
    let watch = async {
        loop {
            let actors = actors(&node);
            assert!(actors <= SLOTS, "{actors} run actors");
            tokio::task::yield_now().await;
        }
    };
    let ended = tokio::select! {
        ended = join_all(runs.iter().map(|run| node.ended(*run))) => ended,
        () = watch => Vec::new(),
    };
    let completed = ended.iter().map(|run| run.status() == RunStatus::Completed);
    assert_eq!(completed.filter(|completed| *completed).count(), RUNS);
    let effects = node.world.effects();
    assert_eq!(effects.len(), RUNS);
    let got = effects
        .iter()
        .map(|(run, _, input)| (*run, input["got"].as_u64()));
    let sent = runs.iter().copied().zip((0..).map(Some));
    assert_eq!(got.collect::<BTreeSet<_>>(), sent.collect::<BTreeSet<_>>());
}

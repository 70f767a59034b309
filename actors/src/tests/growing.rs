//! Runs that grow and wait on a node: no turn is without bound, and an answer needs no slot.

use crane_core::run::{Signal, SignalKind, SignalTo};
use crane_core::{Json, Limits, RunStatus};
use serde_json::{Value, json};

use super::{Node, one};

#[tokio::test]
async fn a_run_with_much_to_decide_takes_many_turns() {
    let node = Node::start().await;
    let items: Vec<u32> = (0..5_000).collect();
    let skipped = json!({ "id": "a", "tool": "echo", "when": "false" });
    let each = json!({ "id": "each", "for_each": items, "steps": [skipped] });
    let id = node.submit(json!({ "steps": [each] })).await;
    let run = node.ended(id).await;
    let nothing = vec![Value::Null; 5_000];
    let result = node.runtime.payloads().whole(&run.result.unwrap()).await;
    assert_eq!(result.unwrap().to_value(), json!(nothing));
}

#[tokio::test]
async fn answers_are_recorded_on_a_full_node() {
    let node = Node::with(Limits {
        active_runs: 1,
        ..Limits::default()
    })
    .await;
    let plan = json!({ "steps": [
        { "id": "w", "wait": { "ask": "Well?" } },
        { "id": "then", "tool": "echo", "input": { "said": "${steps.w.output}" } },
    ] });
    let mut asking = Vec::new();
    for _ in 0..20 {
        let id = node.submit(plan.clone()).await;
        node.wait_for(id, |event| event.name() == "step_waiting")
            .await;
        asking.push(id);
    }
    let busy = node.submit(one("block")).await;
    node.world.wait_begun().await;
    for id in &asking {
        let answer = Signal {
            to: SignalTo::Name("w".into()),
            data: Json::from_value(&json!("yes")),
            by: None,
            key: None,
            kind: SignalKind::Any,
            sender: Default::default(),
        };
        let run = node.runtime.signal(*id, answer).await.unwrap();
        assert!(!run.status().is_ended());
    }
    assert_eq!(node.world.calls_of("then"), 0, "the only slot is taken");
    node.world.open.add_permits(1);
    assert_eq!(node.ended(busy).await.status(), RunStatus::Completed);
    for id in asking {
        let run = node.ended(id).await;
        assert_eq!(run.result.unwrap().to_value(), json!({ "said": "yes" }));
    }
}

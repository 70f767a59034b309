//! Waits that are answered through both nodes.

use crane_core::Json;
use crane_core::run::{Signal, SignalKind, SignalTo};

use super::*;
use crate::links::ended;

fn waiting(wait: &Value) -> Value {
    json!({ "plan": { "steps": [{ "id": "w", "wait": wait }] } })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_answers_at_the_same_instant_one_counts() {
    let pair = Pair::new().await;
    for (yes, no) in [(&pair.a, &pair.b), (&pair.b, &pair.a)].repeat(10) {
        let id = pair
            .a
            .submit(&waiting(&json!({ "approval": "Pay?" })))
            .await;
        assert_eq!(pair.get_both("/waits").await.json()[0]["run_id"], id);
        let send = |verb: &str| change("POST", &format!("/runs/{id}/steps/w/{verb}"));
        let (approved, rejected) = tokio::join!(yes.call(send("approve")), no.call(send("reject")));
        let expected = match (approved.status.as_u16(), rejected.status.as_u16()) {
            (200, 409) => "completed",
            (409, 200) => "failed",
            _ => panic!("{approved:?} {rejected:?}"),
        };
        assert_eq!(ended(&pair.b, &id).await["status"], expected);
    }
    assert_eq!(pair.get_both("/waits").await.json(), json!([]));
}

#[tokio::test]
async fn actors_send_a_large_signal_to_a_run_of_another_node() {
    let pair = Pair::new().await;
    let id = pair.a.submit(&waiting(&json!({ "signal": "go" }))).await;
    let data = json!("x".repeat(100_000));
    let signal = Signal {
        to: SignalTo::Name("go".into()),
        data: Json::from_value(&data),
        by: None,
        key: Some(1),
        kind: SignalKind::Data,
        sender: Default::default(),
    };
    let runs = pair.a.api.node.runtime().runs().unwrap();
    for _ in 0..2 {
        runs.signal(id.parse().unwrap(), signal.clone())
            .await
            .unwrap();
    }
    ended(&pair.b, &id).await;
    assert!(pair.get_both(&format!("/runs/{id}")).await.json()["result"] == data);
    assert!(pair.get_both(&format!("/runs/{id}/result")).await.json() == data);
}

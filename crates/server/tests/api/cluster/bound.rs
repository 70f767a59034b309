//! The commands of a bound caller, through the node that owns nothing.

use std::pin::pin;

use crane_core::{Round, Run};
use crane_router::testing::Fault;
use futures_util::FutureExt as _;

use super::super::customers::{Customers, for_acme, with_tenants};
use super::*;

/// A run that was cancelled before a call which then may have an effect.
async fn cancelled(pair: &Pair) -> String {
    let pay = json!({ "id": "pay", "tool": "fail", "input": { "kind": "transient", "times": 100 },
        "delivery": "at_most_once", "retry": { "max_attempts": 1 }, "depends_on": ["go"] });
    let plan = json!({ "steps": [{ "id": "go", "wait": { "signal": "go" } }, pay] });
    let run = pair.b.submit(&for_acme(&plan)).await;
    pair.b.call(change("DELETE", &format!("/runs/{run}"))).await;
    end_of(pair, &run).await;
    run
}

async fn end_of(pair: &Pair, run: &str) -> Run {
    let runtime = pair.b.api.node.runtime();
    runtime.ended(run.parse().unwrap()).await.unwrap().unwrap()
}

#[tokio::test]
async fn the_owner_refuses_a_retry_that_another_round_has_overtaken() {
    let pair = Pair::configured(&with_tenants(), |_| false).await;
    let customers = Customers::of(&pair.a);
    let undisturbed = cancelled(&pair).await;
    assert_eq!(customers.order(&undisturbed, "retry").await.status, 202);

    let run = cancelled(&pair).await;
    let calls = pair.network.calls("b");
    pair.network.fault("b", Fault::Busy);
    let mut retry = pin!(customers.order(&run, "retry"));
    // The request has passed its check when it first reaches the owner. It goes on only when it is polled again.
    while pair.network.calls("b") == calls {
        assert!(retry.as_mut().now_or_never().is_none());
        tokio::task::yield_now().await;
    }
    for command in ["retry", "signals/go"] {
        let answer = pair
            .b
            .post(&format!("/runs/{run}/{command}"), &json!({}))
            .await;
        assert_eq!(answer.status, 202, "{answer:?}");
    }
    end_of(&pair, &run).await;
    assert_eq!(retry.await.refused(403, "forbidden")["step"], "pay");
    assert_eq!(end_of(&pair, &run).await.round, Round(2));
}

//! Results that come after the end of their attempts.

use super::workflows::pay;
use super::*;

impl Shop {
    async fn send_late(&self, task: &Value, body: Value) -> Answer {
        self.post(&format!("/work/{}/late", task.as_str().unwrap()), &body)
            .await
    }

    /// Starts a run whose call times out. Returns it with the task.
    async fn time_out(&self) -> (String, Value) {
        let run = self
            .start(json!({ "timeout": "1s", "retry": { "max_attempts": 1 } }))
            .await;
        let task = self.take(&run).await;
        self.until(&run, "run_failed").await;
        (run, task)
    }

    /// The late results of a run, without their times.
    async fn late_results(&self, run: &str) -> Value {
        let mut all = self.run(run).await["late_results"].take();
        for late in all.as_array_mut().into_iter().flatten() {
            late.as_object_mut().unwrap().remove("at").unwrap();
        }
        all
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_result_is_kept_if_its_call_is_at_most_once() {
    let kept = json!([{ "step": "a", "attempt": 1, "output": "done" }]);
    for (idempotent, expected) in [(false, kept), (true, Value::Null)] {
        let shop = Shop::open(json!({ "idempotent": idempotent })).await;
        let (run, task) = shop.time_out().await;
        assert!(!shop.complete(&task).await && !shop.complete(&task).await);
        assert_eq!(shop.crash().await.late_results(&run).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_result_shows_that_a_repeat_was_a_second_call() {
    let shop = Shop::open(json!({ "idempotent": false })).await;
    let (run, first) = shop.time_out().await;
    let retried = shop
        .post(&format!("/runs/{run}/retry"), &json!({ "repeat": ["a"] }))
        .await;
    assert!(retried.status.is_success(), "{retried:?}");
    assert!(!shop.complete(&first).await);
    assert!(shop.complete(&shop.take("s").await).await);
    assert_eq!(
        shop.late_results(&run).await,
        json!([{ "step": "a", "attempt": 1, "output": "done" }])
    );
}

#[tokio::test(start_paused = true)]
async fn the_result_of_a_lost_step_is_kept_without_secrets() {
    for is_in_entry in [true, false] {
        let shop = Shop::with_secret().await;
        let (run, task) = shop.begin().await;
        shop.entry(&task, pay()).await;
        let late = json!({ "call": "a", "attempt": 1, "output": "receipt s3cret" });
        shop.send_late(&task, late.clone())
            .await
            .refused(409, "conflict");
        shop.until(&run, "step_failed").await;
        if is_in_entry {
            let results = json!([{ "id": "a", "attempt": 1, "output": late["output"] }]);
            assert_eq!(
                shop.entry(&task, json!({ "n": 2, "results": results }))
                    .await["reason"],
                "stale"
            );
        } else {
            assert_eq!(shop.send_late(&task, late).await.json()["kept"], true);
        }
        let kept = shop.late_results(&run).await[0].take();
        let output = kept["output"].as_str().unwrap();
        assert_eq!(kept["step"], "t.pay.1");
        assert!(
            output.starts_with("receipt ") && !output.contains("s3cret"),
            "{output}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn every_form_of_a_result_is_kept() {
    for (sent, kept) in [
        (json!({}), json!({ "output": null })),
        (
            json!({ "error": "declined" }),
            json!({ "error": "declined" }),
        ),
        (
            json!({ "output": "x".repeat(70_000) }),
            json!({ "output_bytes": 70_002 }),
        ),
    ] {
        let shop = Shop::open(json!({ "idempotent": false })).await;
        let (run, task) = shop.time_out().await;
        assert_eq!(
            shop.send_late(&task["task"], sent).await.json()["kept"],
            true
        );
        assert_eq!(
            shop.late_results(&run).await,
            json!([merged(json!({ "step": "a", "attempt": 1 }), kept)])
        );
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_is_kept_for_a_wrong_report() {
    let shop = Shop::open(json!({ "idempotent": false })).await;
    let (run, task) = shop.time_out().await;
    let task = &task["task"];
    assert_eq!(
        shop.send_late(task, json!({ "output": 1, "error": "no", "call": "a" }))
            .await
            .invalid(),
        ["error", "attempt"]
    );
    let unsealed = json!(format!("{run}.0.1.t.{}", "0".repeat(32)));
    for (task, body) in [
        (&unsealed, json!({})),
        (task, json!({ "call": "a", "attempt": 1 })),
    ] {
        assert_eq!(shop.send_late(task, body).await.json()["kept"], false);
    }
    assert_eq!(shop.late_results(&run).await, Value::Null);
    shop.store.retire_ended();
    assert_eq!(shop.send_late(task, json!({})).await.json()["kept"], false);
}

#[tokio::test(start_paused = true)]
async fn a_late_result_stands_beside_an_assumed_one() {
    let shop = Shop::open(json!({ "idempotent": false })).await;
    let (run, task) = shop.time_out().await;
    shop.post(
        &format!("/runs/{run}/retry"),
        &json!({ "assume": { "a": "paid" } }),
    )
    .await;
    shop.send_late(&task["task"], json!({ "error": "declined" }))
        .await;
    assert_eq!(shop.run(&run).await["result"], "paid");
    assert_eq!(shop.late_results(&run).await[0]["error"], "declined");
}

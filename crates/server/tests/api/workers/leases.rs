//! Workers that are silent or slow, and nodes that end while a worker continues.

use super::*;

#[tokio::test(start_paused = true)]
async fn poisons_a_step_when_three_workers_fall_silent() {
    let shop = Shop::open(json!({ "lease": "4s" })).await;
    let id = shop.start(json!({})).await;
    let (first, begun) = (shop.take("a").await, Instant::now());
    assert_eq!(shop.take("b").await["attempt"], 2);
    took(begun, 4.0);
    assert!(!shop.complete(&first).await);
    shop.take("c").await;
    shop.until(&id, "run_failed").await;
    assert!(
        shop.run(&id).await["error"]
            .as_str()
            .unwrap()
            .contains("poisoned")
    );
}

#[tokio::test(start_paused = true)]
async fn shortens_the_lease_when_the_question_is_cut() {
    for (idempotent, seconds) in [(true, 4.0), (false, 15.0)] {
        let shop = Shop::open(json!({ "idempotent": idempotent })).await;
        let id = shop.start(json!({})).await;
        let (task, begun) = (shop.take("s").await, Instant::now());
        let question = shop.question(json!({ "holding": [task["task"]] }));
        tokio::time::timeout(Duration::from_secs(1), question)
            .await
            .unwrap_err();
        shop.until(&id, "step_attempt_lost").await;
        took(begun, seconds);
    }
}

#[tokio::test(start_paused = true)]
async fn keeps_a_task_with_heartbeats_until_its_timeout() {
    let shop = Shop::open(json!({ "lease": "3s", "timeout": "10s" })).await;
    let id = shop.start(json!({})).await;
    shop.until(&id, "step_waiting").await;
    let (task, begun) = (shop.take("s").await, Instant::now());
    let mut answer = json!({ "stop": [] });
    while answer["stop"] == json!([]) {
        answer = shop
            .question(json!({ "slots": 0, "holding": [task["task"]] }))
            .await;
        assert_eq!(answer["heartbeat_ms"], 1_000);
    }
    took(begun, 10.0);
    assert_eq!(answer["stop"][0]["reason"], "timeout");
    assert!(!shop.complete(&task).await);
}

#[tokio::test(start_paused = true)]
async fn keeps_a_task_without_a_session_until_its_timeout() {
    let shop = Shop::open(json!({ "lease": "3s", "timeout": "8s" })).await;
    let (id, begun) = (shop.start(json!({})).await, Instant::now());
    shop.question(json!({ "session": null })).await;
    shop.until(&id, "step_attempt_failed").await;
    took(begun, 8.0);
}

#[tokio::test(start_paused = true)]
async fn never_repeats_a_task_that_is_at_most_once() {
    let shop = Shop::open(json!({ "idempotent": false, "lease": "3s" })).await;
    let id = shop.start(json!({})).await;
    // It has not left yet.
    let shop = shop.crash().await;
    assert_eq!(shop.take("s").await["attempt"], 1);
    let shop = shop.crash().await;
    shop.declare(json!({ "idempotent": true })).await;
    assert_eq!(
        count(
            &shop
                .question(json!({ "session": "other", "wait": "5s" }))
                .await
        ),
        0
    );
    assert!(shop.until(&id, "run_failed").await.contains(&"step_taken"));
    let retried = shop.post(&format!("/runs/{id}/retry"), &json!({})).await;
    retried.refused(409, "conflict");
}

#[tokio::test(start_paused = true)]
async fn repeats_a_task_when_the_plan_overrides_its_tool() {
    let shop = Shop::open(json!({ "idempotent": false, "lease": "3s" })).await;
    shop.start(json!({ "delivery": "at_least_once" })).await;
    shop.take("a").await;
    assert_eq!(shop.take("b").await["attempt"], 2);
}

#[tokio::test(start_paused = true)]
async fn keeps_a_task_over_a_crash_only_when_it_is_recorded() {
    for is_recorded in [true, false] {
        let shop = Shop::open(json!({})).await;
        let id = shop.start(json!({})).await;
        let (task, begun) = (shop.take("s").await, Instant::now());
        if is_recorded {
            shop.until(&id, "step_taken").await;
            took(begun, 1.0);
        }
        let shop = shop.crash().await;
        let other = shop
            .question(json!({ "session": "other", "wait": "10s" }))
            .await;
        assert_eq!(count(&other), usize::from(!is_recorded));
        assert_eq!(shop.complete(&task).await, is_recorded);
    }
}

#[tokio::test(start_paused = true)]
async fn records_all_tasks_when_the_node_stops() {
    let shop = Shop::open(json!({})).await;
    shop.start(json!({})).await;
    let task = shop.take("s").await;
    shop.start(json!({})).await;
    let begun = Instant::now();
    shop.api
        .node
        .runtime()
        .shutdown(Duration::from_secs(30))
        .await
        .unwrap();
    took(begun, 0.0);
    let shop = shop.crash().await;
    assert_eq!(shop.take("other").await["attempt"], 1);
    assert!(shop.complete(&task).await);
}

#[tokio::test(start_paused = true)]
async fn records_a_task_first_when_its_loop_is_at_most_once() {
    let shop = Shop::open(json!({})).await;
    let steps = json!([{ "id": "a", "tool": "t" }]);
    let each = json!({ "id": "each", "for_each": [1], "delivery": "at_most_once", "steps": steps });
    let id = shop.submit(&json!({ "plan": { "steps": [each] } })).await;
    assert!(shop.complete(&shop.take("s").await).await);
    shop.until(&id, "step_taken").await;
}

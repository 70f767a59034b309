//! An idempotency key that comes again after retention. The new run and its tasks have the ids of the old ones.

use super::*;

/// Starts a run with the key `rent`, after retention has removed all ended runs. Returns its id.
async fn start_with_key(shop: &Shop, steps: &Value) -> String {
    later(async { shop.store.retire_ended() }).await;
    let mut request = post("/runs", &json!({ "plan": { "steps": steps } }));
    request
        .headers_mut()
        .insert("idempotency-key", "rent".parse().unwrap());
    let answer = shop.call(request).await;
    assert_eq!(answer.status, 201, "{answer:?}");
    answer.json()["run_id"].as_str().unwrap().to_owned()
}

/// Runs a plan that calls `t` once, three times with one key. Each run must end with `event` after one call.
async fn each_run_calls_once(steps: Value, event: &str) {
    let shop = Shop::open(json!({ "idempotent": false })).await;
    let mut tasks = Vec::new();
    for _ in 0..3 {
        let id = start_with_key(&shop, &steps).await;
        let mut task = shop.take("s").await;
        assert!(shop.complete(&task).await && shop.complete(&task).await);
        let again = shop.question(json!({ "wait": "1s" })).await;
        assert_eq!(count(&again), 0, "the tool is called again: {again}");
        shop.until(&id, event).await;
        tasks.push(task["task"].take());
    }
    assert_eq!(tasks[0], tasks[2], "the test needs tasks with one id");
}

#[tokio::test(start_paused = true)]
async fn a_tool_is_called_once_in_each_run() {
    each_run_calls_once(json!([{ "id": "a", "tool": "t" }]), "run_completed").await;
}

#[tokio::test(start_paused = true)]
async fn an_undo_is_called_once_in_each_run() {
    let steps = json!([
        { "id": "a", "tool": "echo", "input": { "message": "paid" }, "undo": { "tool": "t" } },
        { "id": "b", "tool": "sleep", "input": { "milliseconds": 600_000 }, "timeout": "1s",
            "retry": { "max_attempts": 1 }, "depends_on": ["a"] },
    ]);
    each_run_calls_once(steps, "run_failed").await;
}

#[tokio::test(start_paused = true)]
async fn a_late_result_is_refused_although_the_earlier_run_took_it() {
    let shop = Shop::open(json!({ "idempotent": false })).await;
    let steps = json!([{ "id": "a", "tool": "t", "timeout": "2s" }]);
    start_with_key(&shop, &steps).await;
    assert!(shop.complete(&shop.take("s").await).await);
    let id = start_with_key(&shop, &steps).await;
    let task = shop.take("s").await;
    shop.until(&id, "run_failed").await;
    assert!(!shop.complete(&task).await);
}

#[tokio::test(start_paused = true)]
async fn a_call_of_the_removed_run_does_not_complete_the_new_one() {
    let shop = Shop::open(json!({ "idempotent": false })).await;
    let steps = json!([{ "id": "a", "tool": "t", "timeout": "2s" }]);
    let id = start_with_key(&shop, &steps).await;
    let old = shop.take("s").await;
    shop.until(&id, "run_failed").await;
    start_with_key(&shop, &steps).await;
    let holding = later(shop.question(json!({ "holding": [old["task"]], "wait": "1s" }))).await;
    assert_eq!(count(&holding), 0, "{holding}");
    assert!(!shop.complete(&old).await);
    assert!(shop.complete(&shop.take("s").await).await);
    shop.until(&id, "run_completed").await;
}

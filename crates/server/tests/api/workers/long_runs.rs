//! What clients do with a long run does not make the node read its events.

use super::*;

#[tokio::test(start_paused = true)]
async fn commands_and_lookups_read_no_events_of_a_long_run_that_has_an_actor() {
    let shop = Shop::of_workflow(json!({})).await;
    let start = || {
        let mut request = post("/runs", &json!({ "workflow": "t" }));
        request
            .headers_mut()
            .insert("idempotency-key", "k".parse().unwrap());
        shop.call(request)
    };
    let run = start().await.json()["run_id"].as_str().unwrap().to_owned();
    let task = shop.take_function("s").await["task"].take();
    let steps = (0..150).map(|id| json!({ "id": id.to_string(), "step": "item" }));
    let waits = [
        json!({ "id": "paid", "wait": { "signal": "paid", "schema": { "type": "integer" } } }),
        json!({ "id": "ok", "wait": { "approval": "Pay?" } }),
        json!({ "id": "four", "wait": { "approval": "Sure?", "approvers": { "not_submitter": true } } }),
    ];
    let calls = Vec::from_iter(steps.chain(waits));
    shop.entry(&task, json!({ "n": 1, "calls": calls })).await;

    let (loads, path) = (shop.store.loads(), format!("/runs/{run}"));
    for (rest, body, status) in [
        ("/signals/paid", json!("12 EUR"), 422),
        ("/signals/paid", json!(12), 202),
        ("/steps/t.approval.1/approve", json!({}), 200),
        ("/pause", json!({}), 202),
        ("/resume", json!({}), 202),
    ] {
        let answer = shop.post(&format!("{path}{rest}"), &body).await;
        assert_eq!(answer.status, status, "{rest}: {answer:?}");
        assert_eq!(shop.store.loads(), loads, "{rest}");
    }
    for rest in ["", "?view=summary", "/steps", "/steps/t.signal.1/output"] {
        assert_eq!(
            shop.get(&format!("{path}{rest}")).await.status,
            200,
            "{rest}"
        );
        assert_eq!(shop.store.loads(), loads, "{rest}");
    }
    assert_eq!(shop.get("/waits").await.status, 200);
    assert_eq!(start().await.json()["run_id"], run);
    assert_eq!(shop.store.loads(), loads);

    let runtime = shop.api.node.runtime();
    let id = run.parse().unwrap();
    let (stored, _) = runtime.load_with_events(id).await.unwrap().unwrap();
    assert_eq!(runtime.load(id).await.unwrap(), Some(stored));
}

#[tokio::test(start_paused = true)]
async fn a_reader_of_a_long_run_sees_nothing_that_is_not_durable() {
    let shop = Shop::of_workflow(json!({})).await;
    let (run, task) = shop.begin().await;
    let steps = Vec::from_iter((0..150).map(|id| json!({ "id": id.to_string(), "step": "item" })));
    shop.entry(&task, json!({ "n": 1, "calls": steps })).await;
    let before = shop.run(&run).await["seq"].take();
    shop.store.fail_next_write("the disk is broken");
    let (path, data) = (format!("/runs/{run}/signals/go"), json!(1));
    tokio::select! {
        _ = async { (shop.post(&path, &data).await, std::future::pending::<()>().await) } => {}
        () = async {
            for _ in 0..20 {
                assert_eq!(shop.run(&run).await["seq"], before);
                tokio::task::yield_now().await;
            }
        } => {}
    }
}

//! Questions, tasks and results.

use crane_actors::secrets::{Secret, Source};

use super::*;

#[tokio::test(start_paused = true)]
async fn records_only_start_and_end_of_a_quick_task() {
    let shop = Shop::open(json!({ "pure": true })).await;
    let id = shop.start(json!({ "input": { "x": 1 } })).await;
    let task = shop.work(json!({ "tools": ["t"], "wait": "1s" })).await["tasks"][0].take();
    let wanted = json!({ "tool": "t", "input": { "x": 1 }, "run_id": id, "step": "a", "attempt": 1,
        "key": format!("{id}/a/1"), "timeout_ms": 30_000 });
    assert_eq!(merged(task.clone(), wanted), task);
    assert!(shop.complete(&task).await && shop.complete(&task).await);
    let shop = shop.crash().await;
    assert_eq!(
        shop.until(&id, "run_completed").await[2..],
        ["step_started", "step_completed", "run_completed"]
    );
    assert!(shop.complete(&task).await);
}

#[tokio::test(start_paused = true)]
async fn ends_a_question_when_the_next_comes_or_it_closes() {
    let (shop, begun) = (Shop::open(json!({})).await, Instant::now());
    tokio::join!(
        shop.question(json!({})),
        later(shop.question(json!({ "wait": "0s" })))
    );
    assert_eq!(shop.get("/workers").await.json()[0]["session"], "s");
    tokio::join!(
        shop.question(json!({})),
        later(shop.work(json!({ "session": "s", "closing": true })))
    );
    took(begun, 2.0);
    shop.start(json!({})).await;
    assert_eq!(count(&shop.question(json!({ "wait": "1s" })).await), 0);
    assert_eq!(shop.get("/workers").await.json(), json!([]));
}

#[tokio::test(start_paused = true)]
async fn gives_the_oldest_tasks_when_slots_come_beside() {
    let shop = Shop::open(json!({})).await;
    let first = shop.start(json!({})).await;
    for _ in 0..2 {
        later(shop.start(json!({}))).await;
    }
    let beside = later(shop.work(json!({ "session": "s", "slots": 2 })));
    let (answer, beside) = tokio::join!(shop.question(json!({ "slots": 0 })), beside);
    assert_eq!((count(&answer), count(&beside)), (2, 0));
    assert_eq!(answer["tasks"][0]["run_id"], first);
}

#[tokio::test(start_paused = true)]
async fn gives_a_task_again_when_it_never_arrived() {
    for idempotent in [true, false] {
        let shop = Shop::open(json!({ "idempotent": idempotent })).await;
        shop.start(json!({})).await;
        let task = shop.take("s").await;
        assert_eq!(shop.take("s").await, task);
        assert_eq!(
            count(&shop.question(json!({ "holding": [task["task"]] })).await),
            0
        );
        shop.question(json!({ "slots": 0, "wait": "0s" })).await;
        let other = shop
            .question(json!({ "session": "other", "wait": "1s" }))
            .await;
        assert_eq!(count(&other), usize::from(idempotent));
    }
}

#[tokio::test(start_paused = true)]
async fn repeats_transient_errors_and_not_permanent_ones() {
    let shop = Shop::open(json!({})).await;
    let id = shop.start(json!({})).await;
    let (first, begun) = (shop.take("s").await, Instant::now());
    let error = json!({ "message": "down", "retry_after": "5s" });
    shop.question(json!({ "results": [{ "task": first["task"], "error": error }] }))
        .await;
    took(begun, 0.1);
    let second = shop.take("s").await;
    took(begun, 5.0);
    assert_eq!(
        (&second["attempt"], &second["key"]),
        (&json!(2), &first["key"])
    );
    let error = json!({ "kind": "permanent", "message": "never" });
    shop.work(json!({ "results": [{ "task": second["task"], "error": error }] }))
        .await;
    assert_eq!(shop.run(&id).await["error"], "a: never");
}

#[tokio::test(start_paused = true)]
async fn counts_no_release_and_no_forged_result() {
    let shop = Shop::open(json!({})).await;
    let id = shop.start(json!({ "retry": { "max_attempts": 1 } })).await;
    let first = shop.take("s").await;
    let mut task = first.clone();
    for _ in 0..4 {
        shop.work(json!({ "release": [task["task"]] })).await;
        task = shop.take("s").await;
    }
    let forged = first["task"].as_str().unwrap().replace(".0.1.", ".0.5.");
    for stale in [first, json!({ "task": forged }), json!({ "task": "t-1" })] {
        assert!(!shop.complete(&stale).await, "{stale}");
    }
    assert!(shop.complete(&task).await);
    assert_eq!(shop.run(&id).await["result"], "done");
}

#[tokio::test(start_paused = true)]
async fn stops_a_task_at_once_when_its_run_is_cancelled() {
    let shop = Shop::open(json!({})).await;
    let (path, body) = (format!("/runs/{}", shop.start(json!({})).await), json!({}));
    let (task, begun) = (shop.take("s").await, Instant::now());
    let holding = json!({ "slots": 0, "holding": [task["task"]] });
    let cancel = later(later(shop.ask("DELETE", &path, &body)));
    let (answer, _) = tokio::join!(shop.question(holding.clone()), cancel);
    took(begun, 2.0);
    let stop = json!([{ "task": task["task"], "reason": "run_cancelled" }]);
    assert_eq!(answer["stop"], stop);
    // In case that answer was lost, and not at once, since the function may not return for long.
    assert_eq!(shop.question(holding.clone()).await["stop"], stop);
    took(begun, 7.0);
    let shop = shop.crash().await;
    assert_eq!(shop.question(holding).await["stop"], stop);
    assert!(!shop.complete(&task).await);
}

#[tokio::test(start_paused = true)]
async fn carries_large_values_beside_the_question() {
    let shop = Shop::open(json!({})).await;
    let input = json!({ "text": "x".repeat(600_000) });
    let id = shop.start(json!({ "input": input })).await;
    shop.until(&id, "step_waiting").await;
    let shop = shop.crash().await;
    let task = shop.take("s").await;
    assert_eq!(
        (task.get("input"), &task["input_bytes"]),
        (None, &json!(600_011))
    );
    let path = |part| format!("/work/{}/{part}", task["task"].as_str().unwrap());
    assert!(shop.get(&path("input")).await.json() == input);
    let answer = shop
        .ask("PUT", &path("output"), &json!("y".repeat(5 << 20)))
        .await;
    assert_eq!(answer.json()["refused"], json!([]));
    shop.until(&id, "run_completed").await;
    shop.get(&path("input")).await.refused(404, "not_found");
}

#[tokio::test(start_paused = true)]
async fn hides_secrets_in_progress_and_output() {
    let mut config = Config::default();
    let (source, tools) = (
        Source::Value(Ok("open-sesame".into())),
        vec![crane_core::ToolName::new("t")],
    );
    config
        .secrets
        .insert("key".to_owned(), Secret { source, tools });
    let shop = Shop::configured(config, json!({})).await;
    let id = shop
        .start(json!({ "input": { "key": "secret://key" } }))
        .await;
    shop.until(&id, "step_waiting").await;
    let shop = shop.crash().await;
    let (stream, task) = (shop.stream(&id).await, shop.take("s").await);
    assert_eq!(task["input"]["key"], "open-sesame");
    shop.work(json!({ "progress": [{ "task": task["task"], "data": task["input"] }] }))
        .await;
    let result =
        shop.work(json!({ "results": [{ "task": task["task"], "output": task["input"] }] }));
    let (frames, _) = tokio::join!(stream.into_body().collect(), later(result));
    let frames = String::from_utf8(frames.unwrap().to_bytes().into()).unwrap();
    assert!(
        frames.contains("\n\nevent: step_progress\n") && !frames.contains("sesame"),
        "{frames}"
    );
}

#[tokio::test(start_paused = true)]
async fn refuses_an_output_for_an_attempt_that_has_failed() {
    let shop = Shop::open(json!({})).await;
    shop.start(json!({})).await;
    let first = shop.take("s").await;
    let failed = json!({ "results": [{ "task": first["task"], "error": { "message": "down" } }] });
    for _ in 0..2 {
        assert_eq!(shop.work(failed.clone()).await["refused"], json!([]));
    }
    assert!(!shop.complete(&first).await);
    assert!(shop.complete(&shop.take("s").await).await);
}

#[tokio::test(start_paused = true)]
async fn keeps_all_digits_of_a_large_number() {
    const NUMBER: &str = "123456789012345678901234567890";
    let shop = Shop::open(json!({})).await;
    let id = shop.start(json!({})).await;
    let task = &shop.take("s").await["task"];
    let mut request = post("/work", &Value::Null);
    *request.body_mut() = Body::from(format!(
        r#"{{"results": [{{"task": {task}, "output": {{"n": {NUMBER}}}}}]}}"#
    ));
    assert_eq!(shop.call(request).await.json()["refused"], json!([]));
    shop.until(&id, "run_completed").await;
    let run = shop.get(&format!("/runs/{id}")).await.text;
    assert!(run.contains(NUMBER), "{run}");
}

//! Cancelling and retrying.

use super::*;

fn delete(id: &str) -> Request<Body> {
    Request::delete(format!("{BASE}/runs/{id}"))
        .body(Body::empty())
        .unwrap()
}

async fn until_ended(bench: &Bench, id: &str) -> Value {
    let id = id.parse().unwrap();
    let run = bench.api.node.runtime().ended(id).await.unwrap().unwrap();
    bench.get(&format!("/runs/{}", run.id)).await.json()
}

#[tokio::test]
async fn a_run_is_cancelled_as_often_as_one_likes_until_it_has_ended() {
    let bench = Bench::new().await;
    let id = bench.submit(&sleeper()).await;
    let first = bench.call(delete(&id)).await;
    assert_eq!(first.status, StatusCode::ACCEPTED, "{first:?}");
    assert_eq!(first.json()["run_id"], json!(id));
    let run = until_ended(&bench, &id).await;
    assert_eq!(run["status"], "cancelled");
    let details = bench.call(delete(&id)).await.refused(409, "conflict");
    assert_eq!(details, json!({ "run_id": id }));
}

#[tokio::test]
async fn resumes_a_failed_or_cancelled_run_and_refuses_any_other() {
    let bench = Bench::new().await;
    let id = bench.submit(&sleeper()).await;
    let retry = format!("/runs/{id}/retry");
    let details = bench
        .post(&retry, &json!({}))
        .await
        .refused(409, "conflict");
    assert_eq!(details, json!({ "run_id": id }));
    bench.call(delete(&id)).await;
    until_ended(&bench, &id).await;
    let again = bench.post(&retry, &json!({})).await;
    assert_eq!(again.status, StatusCode::ACCEPTED, "{again:?}");
    assert_eq!(again.json()["status"], "running");
    assert_eq!(bench.call(delete(&id)).await.status, StatusCode::ACCEPTED);

    let failing = json!({ "plan": { "steps": [
        { "id": "done", "tool": "echo", "input": { "n": 1 } },
        { "id": "f", "tool": "fail", "input": { "times": 1, "key": "retry" },
          "depends_on": ["done"], "retry": { "max_attempts": 1 } },
    ] } });
    let run = bench.ended(&failing).await;
    assert_eq!(run["status"], "failed", "{run}");
    let id = run["run_id"].as_str().unwrap();
    let again = bench.post(&format!("/runs/{id}/retry"), &json!({})).await;
    assert_eq!(again.status, StatusCode::ACCEPTED);
    let run = until_ended(&bench, id).await;
    assert_eq!(run["status"], "completed", "{run}");
    assert_eq!(run["execution_log"][0]["attempts"], 1);
    bench
        .post(&format!("/runs/{id}/retry"), &json!({}))
        .await
        .refused(409, "conflict");
}

#[tokio::test]
async fn a_retry_names_steps_of_unknown_outcome() {
    let bench = Bench::new().await;
    let plan = json!({ "plan": { "steps": [
        { "id": "pay", "tool": "sleep", "input": { "milliseconds": 60_000 }, "timeout": "10ms",
          "delivery": "at_most_once" },
        { "id": "thank", "tool": "echo", "input": { "paid": "${steps.pay.output}" } },
    ] } });
    let run = bench.ended(&plan).await;
    assert_eq!(run["status"], "failed", "{run}");
    let id = run["run_id"].as_str().unwrap();
    let retry = format!("/runs/{id}/retry");
    let empty = Request::post(format!("{BASE}{retry}"));
    let refused = bench.call(empty.body(Body::empty()).unwrap()).await;
    let details = refused.refused(409, "conflict");
    assert_eq!(details, json!({ "steps": ["pay"], "run_id": id }));
    for wrong in [
        json!({ "assume": ["pay"] }),
        json!({ "assumed": {} }),
        json!({ "repeat": ["pay", "nothing"] }),
    ] {
        bench.post(&retry, &wrong).await.invalid();
    }
    let assumed = json!({ "assume": { "pay": { "id": 7 } } });
    let again = bench.post(&retry, &assumed).await;
    assert_eq!(again.status, StatusCode::ACCEPTED, "{again:?}");
    let run = until_ended(&bench, id).await;
    assert_eq!(run["result"], json!({ "paid": { "id": 7 } }), "{run}");
}

#[tokio::test]
async fn events_name_the_token_that_has_caused_them() {
    let bench = access::secured().await;
    let call = async |token: &str, mut request: Request<Body>| {
        let token = format!("Bearer {token}").parse().unwrap();
        request.headers_mut().insert("authorization", token);
        bench.call(request).await
    };
    let run = call("submit", post("/runs", &sleeper())).await.json();
    let id = run["run_id"].as_str().unwrap();
    let cancelled = call("operate", delete(id)).await;
    assert_eq!(cancelled.status, StatusCode::ACCEPTED, "{cancelled:?}");
    let ended = bench.api.node.runtime().ended(id.parse().unwrap()).await;
    assert!(ended.unwrap().is_some());
    let retry = post(&format!("/runs/{id}/retry"), &json!({}));
    let retried = call("admin", retry).await;
    assert_eq!(retried.status, StatusCode::ACCEPTED, "{retried:?}");
    let list = get(&format!("/runs/{id}/events")).header("accept", "application/json");
    let events = call("read", list.body(Body::empty()).unwrap()).await.json();
    for (name, by) in [
        ("run_accepted", json!("submit")),
        ("run_started", Value::Null),
        ("run_cancel_requested", json!("operate")),
        ("run_reopened", json!("admin")),
    ] {
        let mut events = events.as_array().unwrap().iter();
        let event = events.find(|event| event["type"] == name).unwrap();
        assert_eq!(event["by"], by, "{event}");
    }
}

//! Lists, summaries and the audit log agree with the runs, and an order reaches exactly what it names.

use super::*;

fn asking(wait: &Value) -> Value {
    json!({ "plan": { "name": "ΟΔΟΣΑ", "steps": [{ "id": "a", "wait": wait }] } })
}

/// The run, as soon as it has this status.
async fn when(bench: &Bench, id: &str, status: &str) -> Value {
    loop {
        let run = bench.get(&format!("/runs/{id}")).await.json();
        assert!(
            run["status"] == status || run["completed_at"].is_null(),
            "{run}"
        );
        if run["status"] == status {
            return run;
        }
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn blocks_all_nodes_and_lists_their_runs_as_waiting() {
    let (network, a, b, _) = spread::pair().await;
    let (order, open) = (
        "/tools/sleep/breaker?all_nodes=true",
        json!({ "state": "open" }),
    );
    a.post(order, &open).await;
    assert_eq!(
        b.get("/tools/sleep").await.json()["breaker"]["state"],
        "open"
    );
    let mut ids = Vec::new();
    for body in [
        sleeper(),
        sleeper(),
        asking(&json!("1h")),
        sleeper(),
        sleeper(),
    ] {
        ids.insert(0, b.submit(&body).await);
        when(&a, &ids[0], "waiting").await;
    }
    for (query, total, runs) in [
        ("running", "0", &ids[..0]),
        ("waiting", "5", &ids[..]),
        ("waiting&label=a=b", "0", &ids[..0]),
        ("waiting&offset=1&limit=2", "5", &ids[1..3]),
        ("waiting&tool=sleep&limit=2", "4", &ids[..2]),
        (&format!("waiting&before={}", ids[1]), "5", &ids[2..]),
    ] {
        let page = a.get(&format!("/runs?status={query}")).await;
        assert_eq!(each(&page.json(), "run_id"), json!(runs), "{query}");
        assert_eq!(page.header("x-total-count"), total, "{query}");
    }
    network.fault("b", crane_router::testing::Fault::Dies);
    assert_eq!(
        a.post(order, &open).await.header("x-crane-unreachable"),
        "b"
    );
}

#[tokio::test]
async fn refuses_the_answer_to_an_earlier_question() {
    let bench = Bench::new().await;
    let id = bench.submit(&asking(&json!({ "approval": "Pay?" }))).await;
    let order = async |verb: &str, run: &Value| {
        let since = run["waiting_for"]["since"].as_str().unwrap();
        let comment = json!({ "comment": "x".repeat(20_000) });
        bench
            .post(
                &format!("/runs/{id}/steps/a/{verb}?since={since}"),
                &comment,
            )
            .await
    };
    let first = when(&bench, &id, "waiting").await;
    order("reject", &first).await;
    when(&bench, &id, "failed").await;
    bench.post(&format!("/runs/{id}/retry"), &json!({})).await;
    let second = when(&bench, &id, "waiting").await;
    order("approve", &first).await.refused(409, "conflict");
    for _ in 0..2 {
        assert_eq!(order("approve", &second).await.status, 200);
    }
    let audit = bench.get("/audit?kind=order").await.json();
    assert_eq!(
        each(&audit, "action"),
        json!(["approve", "retry", "reject"])
    );
}

#[tokio::test]
async fn audits_an_early_approval_of_a_nested_step() {
    let bench = Bench::new().await;
    let plan = json!({ "plan": { "steps": [
        { "id": "s", "wait": "1h" },
        { "id": "g", "depends_on": ["s"], "steps": [{ "id": "a", "wait": { "approval": "Pay?" } }] },
    ] } });
    let id = bench.submit(&plan).await;
    bench
        .post(
            &format!("/runs/{id}/signals/a"),
            &json!({ "approved": true }),
        )
        .await;
    let audit = bench.get("/audit?kind=order").await.json();
    assert_eq!(each(&audit, "action"), json!(["approve"]));
    bench
        .get("/audit?node=nope")
        .await
        .refused(404, "not_found");
}

#[tokio::test]
async fn cuts_questions_in_views_without_payloads() {
    let (bench, text) = (Bench::new().await, "ä".repeat(5_000));
    let id = bench.submit(&asking(&json!({ "ask": text }))).await;
    assert_eq!(
        when(&bench, &id, "waiting").await["waiting_for"]["text"],
        text
    );
    // The search ends in a capital sigma.
    for path in [
        "/runs?view=summary&text=%CE%9F%CE%A3",
        &format!("/runs/{id}?view=steps"),
    ] {
        let shown = bench.get(path).await.text;
        assert!(shown.len() < 5_000 && shown.contains("ä…"), "{shown}");
    }
}

#[tokio::test]
async fn responds_plainly_when_no_encoding_is_accepted() {
    let bench = Bench::new().await;
    for encodings in ["br, *;q=0", "identity;q=0", "gzip;q=0, identity;q=0"] {
        let mut request = post("/runs", &sleeper());
        request
            .headers_mut()
            .insert("accept-encoding", encodings.parse().unwrap());
        assert!(bench.send(request).await.status().is_success());
    }
}

#[tokio::test]
async fn a_run_joins_the_trace_of_its_mcp_request() {
    let (bench, trace) = (Bench::new().await, "0af7651916cd43dd8448eb211c80319c");
    let params = json!({ "name": "submit_run", "arguments": { "prompt": "calculate 1" } });
    let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params });
    let request = Request::post("/mcp")
        .header("host", "localhost")
        .header("content-type", "application/json")
        .header("accept", "application/json, text/event-stream")
        .header("traceparent", format!("00-{trace}-b7ad6b7169203331-01"));
    let called = bench
        .call(request.body(call.to_string().into()).unwrap())
        .await;
    let runs = bench.get("/runs").await.json();
    let id = runs[0]["run_id"].as_str().expect(&called.text);
    let list = get(&format!("/runs/{id}/events")).header("accept", "application/json");
    let events = bench.call(list.body(Body::empty()).unwrap()).await.json();
    assert_eq!(events[0]["data"]["trace_id"], trace);
}

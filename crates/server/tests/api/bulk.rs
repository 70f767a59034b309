//! `POST /runs/bulk`.

use crane_core::bulk::BulkAction;

use super::*;

async fn apply(bench: &Bench, action: &str, filter: Value, expect: usize) -> Value {
    let answer = bench
        .post(
            "/runs/bulk?wait=60s",
            &json!({"action": action, "filter": filter, "expect": expect}),
        )
        .await;
    assert_eq!(answer.status, 202, "{answer:?}");
    assert_eq!(answer.json()["status"], "completed", "{answer:?}");
    answer.json()
}

fn failing() -> Value {
    one("calculator", &json!({"expression": "1 / 0"}))
}

/// Cancels the runs with a label, one of which has ended.
pub(super) async fn cancel_some(bench: &Bench) {
    let labelled = |mut run: Value| {
        run["labels"] = json!({"team": "a&b"});
        run
    };
    let ended = bench.ended(&labelled(failing())).await;
    let other = bench.submit(&sleeper()).await;
    for _ in 0..5 {
        bench.submit(&labelled(sleeper())).await;
    }
    let report =
        apply(bench, "cancel", json!({"labels": {"team": "a&b"}}), 6).await["result"].take();
    assert_eq!(
        [&report["succeeded"], &report["failed"]],
        [5, 1],
        "{report}"
    );
    for result in report["results"].as_array().unwrap() {
        assert_eq!(
            result["error"].is_string(),
            result["run_id"] == ended["run_id"]
        );
    }
    while bench
        .get("/runs?status=cancelled")
        .await
        .header("x-total-count")
        != "5"
    {
        tokio::task::yield_now().await;
    }
    assert_eq!(
        bench.get(&format!("/runs/{other}")).await.json()["completed_at"],
        Value::Null
    );
}

#[tokio::test]
async fn works_on_a_full_node() {
    let mut config = Config::default();
    config.limits.active_runs = 1;
    config
        .limits
        .default_budget
        .set("tool_calls", &json!(2))
        .unwrap();
    let bench = Bench::with(config).await;
    for _ in 0..3 {
        bench.ended(&failing()).await;
    }
    assert_eq!(
        apply(&bench, "retry", json!({"tool": "calculator"}), 3).await["result"]["succeeded"],
        3
    );
    cancel_some(&bench).await;
}

#[tokio::test]
async fn reaches_the_runs_of_all_nodes() {
    let (_network, a, _b, _) = spread::pair().await;
    cancel_some(&a).await;
}

#[tokio::test]
async fn refuses_an_empty_filter_and_another_count() {
    let bench = Bench::new().await;
    let id = bench.submit(&sleeper()).await;
    let order = |filter: Value, expect: Option<u8>| json!({"action": "cancel", "filter": filter, "expect": expect});
    for filter in [
        json!({}),
        json!(""),
        json!({"status": [], "text": ""}),
        json!({"tool": "sleep", "lable": "a=b"}),
        json!({"tool": "sleep", "label": []}),
        json!({"tool": "sleep", "labels": {}}),
        json!({"tool": "sleep", "status": [""]}),
        json!("tool=sleep&text="),
        json!({"paused": false, "retrying": false}),
        json!({"unknown_outcomes": false}),
        json!({"failed_undos": false}),
    ] {
        assert!(
            bench
                .post("/runs/bulk", &order(filter, Some(1)))
                .await
                .invalid()[0]
                .starts_with("filter")
        );
    }
    let sleeping = |expect| order(json!("tool=sleep"), expect);
    assert_eq!(
        bench.post("/runs/bulk", &sleeping(None)).await.invalid(),
        ["expect"]
    );
    assert_eq!(
        bench
            .post("/runs/bulk", &sleeping(Some(2)))
            .await
            .refused(409, "conflict")["count"],
        1
    );
    assert_eq!(
        bench
            .post("/runs/bulk?preview", &sleeping(Some(1)))
            .await
            .json(),
        json!({"count": 1, "examples": [id]})
    );
    assert_eq!(
        each(&bench.get("/runs").await.json(), "status"),
        json!(["running"])
    );
    for status in [202, 200] {
        let mut request = post(
            "/runs/bulk?wait=30s",
            &order(json!({"status": "running"}), Some(1)),
        );
        request
            .headers_mut()
            .insert("idempotency-key", "k".parse().unwrap());
        assert_eq!(bench.call(request).await.status, status);
    }
}

#[tokio::test]
async fn a_repeated_batch_retries_no_run_twice() {
    let bench = Bench::new().await;
    let (id, runtime) = (
        bench.submit(&failing()).await.parse().unwrap(),
        bench.api.node.runtime(),
    );
    let ended = async || runtime.ended(id).await.unwrap().unwrap();
    for round in [2, 3] {
        let seen = ended().await.seq;
        for _ in 0..2 {
            runtime
                .runs()
                .unwrap()
                .apply(BulkAction::Retry, id, seen, None)
                .await
                .unwrap();
            assert_eq!(ended().await.round.0, round);
        }
    }
}

#[tokio::test]
async fn no_plan_of_a_user_gets_the_tool_of_bulk_actions() {
    let bench = Bench::new().await;
    let run = apply(&bench, "cancel", json!({"status": "failed"}), 0).await;
    let tool = run["plan"]["steps"][0]["tool_name"].as_str().unwrap();
    let declare =
        Request::put(format!("{BASE}/tools/{tool}")).header("content-type", "application/json");
    assert!(
        bench
            .call(declare.body(Body::from("{}")).unwrap())
            .await
            .status
            .is_client_error()
    );
    assert_eq!(
        bench
            .post(&format!("/tools/{tool}/test"), &json!({}))
            .await
            .status,
        404
    );
    let fork = format!("/runs/{}/fork", run["run_id"].as_str().unwrap());
    for (path, body, refusal) in [
        ("/runs", one(tool, &json!({})), "unknown tool"),
        ("/runs", json!({"plan": run["plan"]}), "unknown tool"),
        (&fork, json!({}), "cannot be forked"),
    ] {
        let answer = bench.post(path, &body).await;
        assert!(answer.text.contains(refusal), "{path}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn changes_no_more_runs_when_it_is_cancelled() {
    let node = starting::Timed::new().await;
    let cancel = async |id: &str| {
        let request = Request::delete(format!("{BASE}/runs/{id}")).body(Body::empty());
        assert_eq!(node.call(request.unwrap()).await.status, 202);
    };
    for _ in 0..6 {
        cancel(&node.submit(&sleeper()).await).await;
        node.after(1, "status").await;
    }
    let order = json!({"action": "retry", "filter": {"status": "cancelled"}, "expect": 6});
    let bulk = node.post("/runs/bulk", &order).await.json();
    // It has filled both slots, and waits for a third.
    assert_eq!(
        node.after(5, "status").await.matches("cancelled").count(),
        4
    );
    cancel(bulk["run_id"].as_str().unwrap()).await;
    assert!(node.after(10, "status").await.ends_with("cancelled"));
    let retried = node.get("/runs?status=running").await.json();
    assert_eq!(retried.as_array().unwrap().len(), 2);
    for run in retried.as_array().unwrap() {
        cancel(run["run_id"].as_str().unwrap()).await;
    }
    assert_eq!(node.after(200, "status").await, ["cancelled"; 7].join(" "));
}

#[tokio::test]
async fn finds_and_resumes_the_paused_runs() {
    let bench = Bench::new().await;
    let waits = json!({"plan": {"steps": [{"id": "a", "wait": "1h"}]}});
    let (paused, other) = (bench.submit(&waits).await, bench.submit(&waits).await);
    bench
        .post(&format!("/runs/{paused}/pause"), &json!({}))
        .await;
    for (query, id) in [("true", &paused), ("false", &other)] {
        let found = bench.get(&format!("/runs?paused={query}")).await.json();
        assert_eq!(each(&found, "run_id"), json!([id]));
    }
    apply(&bench, "resume", json!({"paused": true}), 1).await;
    assert_eq!(bench.get("/runs?paused=true").await.json(), json!([]));
}

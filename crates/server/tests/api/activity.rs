//! The stream of summaries, statistics, the audit log and the actors of other nodes.

use crane_router::testing::Fault;

use super::documents::{document, fits};
use super::*;

pub(super) async fn feed(bench: &Bench, query: &str, after: Option<&str>) -> Body {
    let mut request = get(&format!("/runs/events?{query}"));
    if let Some(id) = after {
        request = request.header("last-event-id", id);
    }
    bench
        .send(request.body(Body::empty()).unwrap())
        .await
        .into_body()
}

/// Reads a stream until it has contained this string.
pub(super) async fn read_until(body: &mut Body, wanted: &str) -> String {
    let mut text = String::new();
    while !text.contains(wanted) {
        assert!(
            text.matches("still here").count() < 4,
            "no {wanted} in {text}"
        );
        let bytes = body.frame().await.unwrap().unwrap().into_data().unwrap();
        text.push_str(str::from_utf8(&bytes).unwrap());
    }
    text
}

#[tokio::test]
async fn streams_changed_runs_and_resumes_at_another_node() {
    let (network, a, b, _) = spread::pair().await;
    let run = |team| json!({ "prompt": "calculate 1", "labels": { "team": team } });
    let mut stream = feed(&a, "label=team=red", None).await;
    a.ended(&run("blue")).await;
    let mut nodes = Vec::new();
    while !nodes.contains(&json!("a")) || !nodes.contains(&json!("b")) {
        nodes.push(a.ended(&run("red")).await["node"].take());
    }
    let text = read_until(&mut stream, "event: run").await;
    assert_eq!(text.matches("event: ").count(), nodes.len(), "{text}");
    let last = text
        .lines()
        .rev()
        .find_map(|line| line.strip_prefix("id: "));
    a.ended(&run("missed")).await;
    let resumed = read_until(&mut feed(&b, "", last).await, "missed").await;
    assert_eq!(resumed.matches("event: ").count(), 1, "{resumed}");
    read_until(&mut feed(&b, "", Some("a=1,b=1")).await, "event: lagged").await;
    network.down("b");
    a.ended(&run("red")).await;
    read_until(&mut stream, "event: run").await;
    a.api.life.advance(Phase::Closing);
    stream.collect().await.unwrap();
}

#[tokio::test]
async fn adds_up_the_statistics_of_all_nodes() {
    let (network, a, _b, at_b) = spread::pair().await;
    let completed: u64 = a
        .get("/runs")
        .await
        .header("x-total-count")
        .parse()
        .unwrap();
    a.ended(&one("fail", &json!({ "kind": "permanent" }))).await;
    let sum = |stats: &Answer, name| -> u64 {
        each(&stats.json()["points"], name)
            .as_array()
            .unwrap()
            .iter()
            .filter_map(Value::as_u64)
            .sum()
    };
    let stats = a.get("/stats?window=1h&step=1m").await;
    fits(&document(&a).await, "get", "/stats", &stats);
    assert_eq!(stats.json()["points"].as_array().unwrap().len(), 60);
    let sums = ["accepted", "completed", "failed", "tool_failures"].map(|name| sum(&stats, name));
    assert_eq!(sums, [completed + 1, completed, 1, 1]);
    assert_eq!(each(&stats.json()["tools"], "calls"), json!([completed, 1]));
    assert_eq!(
        sum(&a.get("/stats?node=b").await, "completed"),
        at_b.len() as u64
    );
    for query in [
        "window=25h",
        "window=x",
        "step=0s",
        "step=2h",
        "window=2h&step=1s",
    ] {
        a.get(&format!("/stats?{query}"))
            .await
            .refused(400, "bad_request");
    }
    network.fault("b", Fault::Dies);
    assert_eq!(a.get("/stats").await.header("x-crane-unreachable"), "b");
}

#[tokio::test]
async fn shows_the_supervision_of_another_node() {
    let (network, a, b, _) = spread::pair().await;
    let spawned = |answer: Answer| {
        (
            answer.json()["node"].take(),
            each(&answer.json()["kinds"], "spawned"),
        )
    };
    assert_eq!(
        spawned(a.get("/supervision?node=b").await),
        spawned(b.get("/supervision").await)
    );
    a.get("/supervision?node=c").await.refused(404, "not_found");
    network.fault("b", Fault::Dies);
    a.get("/supervision?node=b")
        .await
        .refused(503, "unavailable");
}

#[tokio::test]
async fn records_who_has_ordered_what() {
    let bench = access::secured().await;
    let send = async |token: &str, method: &str, path: &str, body: Value| {
        let mut request = post(path, &body);
        *request.method_mut() = method.parse().unwrap();
        request
            .headers_mut()
            .insert("authorization", format!("Bearer {token}").parse().unwrap());
        bench.call(request).await
    };
    let plan = json!({ "plan": { "steps": [
        { "id": "pay", "wait": { "approval": "Pay?" } },
        { "id": "ship", "wait": { "approval": "Ship?" }, "on_error": "continue" },
        { "id": "who", "wait": { "ask": "Who?" } },
        { "id": "rest", "wait": "1h" },
    ] } });
    let id = send("submit", "POST", "/runs", plan).await.json()["run_id"].take();
    let run = format!("/runs/{}", id.as_str().unwrap());
    for order in ["pay/approve", "pay/approve", "ship/reject", "who/answer"] {
        send(
            "operate",
            "POST",
            &format!("{run}/steps/{order}"),
            json!({ "comment": "private" }),
        )
        .await;
    }
    send("operate", "DELETE", &run, json!({})).await;
    for token in ["read", "admin"] {
        send(
            token,
            "POST",
            "/tools/echo/breaker",
            json!({ "state": "open" }),
        )
        .await;
    }
    let first = send("read", "GET", "/audit?kind=order&limit=2", json!({})).await;
    assert_eq!(
        each(&first.json(), "action"),
        json!(["force_breaker", "cancel"])
    );
    assert_eq!(each(&first.json(), "by"), json!(["admin", "operate"]));
    assert_eq!(each(&first.json(), "run_id"), json!([null, id]));
    let rest = send(
        "read",
        "GET",
        &format!("/audit?before={}", first.header("x-next")),
        json!({}),
    )
    .await;
    assert_eq!(
        each(&rest.json(), "action"),
        json!(["answer", "reject", "approve"])
    );
    assert!(rest.header("x-next").is_empty() && !rest.text.contains("private"));
}

#[tokio::test]
async fn records_failures_and_breakers_of_all_nodes() {
    let (_network, a, b, _) = spread::pair().await;
    b.post("/tools/echo/breaker", &json!({ "state": "open" }))
        .await;
    let mut panics = one("fail", &json!({ "kind": "panic" }));
    panics["plan"]["steps"][0]["retry"] = json!({ "max_attempts": 1 });
    a.ended(&panics).await;
    let audit = a.get("/audit?kind=restart,breaker").await;
    fits(&document(&a).await, "get", "/audit", &audit);
    assert_eq!(
        each(&audit.json(), "subject"),
        json!(["step a", "tool echo"])
    );
    assert_eq!(a.get("/audit?kind=breaker&node=a").await.json(), json!([]));
    for query in ["kind=x", "before=x", "limit=0"] {
        a.get(&format!("/audit?{query}"))
            .await
            .refused(400, "bad_request");
    }
}

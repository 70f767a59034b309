//! Previews, scores, the filters for both, and the figures of a selection.

use super::*;

impl Bench {
    async fn put_score(&self, run: &Value, name: &str, body: &Value) -> Answer {
        let id = run["run_id"].as_str().unwrap();
        let request = Request::put(format!("{BASE}/runs/{id}/scores/{name}"));
        let request = request.header("content-type", "application/json");
        self.call(request.body(Body::from(body.to_string())).unwrap())
            .await
    }

    /// A run of the plan `name` that returns a reply to `text`.
    async fn ticket(&self, name: &str, customer: &str, text: &str) -> Value {
        let plan = json!({
            "name": name,
            "steps": [{ "id": "a", "tool": "echo" }],
            "output": { "reply": "Sorry, ${input.text}" },
        });
        let input = json!({ "text": text, "api_key": "hunter2" });
        let labels = json!({ "customer": customer });
        self.ended(&json!({ "plan": plan, "input": input, "labels": labels }))
            .await
    }

    async fn found(&self, filter: &str) -> Value {
        each(&self.get(&format!("/runs?{filter}")).await.json(), "run_id")
    }
}

#[tokio::test]
async fn a_summary_has_previews_that_content_searches() {
    let bench = Bench::new().await;
    let run = bench.ticket("support", "acme", "Late Parcel").await;
    bench.ticket("sales", "acme", "a quote").await;
    let path = format!("/runs/{}", run["run_id"].as_str().unwrap());
    let summary = bench.get(&format!("{path}?view=summary")).await.json();
    let input = "text: Late Parcel, api_key: ***";
    let preview = json!({ "input": input, "result": "reply: Sorry, Late Parcel" });
    assert_eq!(summary["preview"], preview);
    let steps = bench.get(&format!("{path}?view=steps")).await;
    assert!(!steps.text.contains("Parcel"), "{}", steps.text);
    for filter in ["content=TEXT:+late", "content=sorry,+late", "plan=support"] {
        assert_eq!(
            bench.found(filter).await,
            json!([run["run_id"]]),
            "{filter}"
        );
    }
    for filter in ["content=hunter2", "text=parcel", "content=late&plan=sales"] {
        assert_eq!(bench.found(filter).await, json!([]), "{filter}");
    }
}

#[tokio::test]
async fn scores_are_shown_and_select_runs() {
    let bench = Bench::new().await;
    let good = bench.ticket("support", "acme", "a").await;
    let bad = bench.ticket("support", "acme", "b").await;
    bench.ticket("support", "acme", "unscored").await;
    bench
        .put_score(&good, "helpful", &json!({ "value": 0 }))
        .await;
    bench
        .put_score(&good, "helpful", &json!({ "value": 1 }))
        .await;
    let given = json!({ "value": 0.1, "comment": "rude" });
    let score = bench.put_score(&bad, "helpful", &given).await.json();
    assert_eq!(
        [&score["value"], &score["comment"]],
        [&given["value"], &given["comment"]]
    );
    assert_eq!(bench.put_score(&bad, "helpful", &given).await.json(), score);

    let (id, scores) = (bad["run_id"].as_str().unwrap(), json!({ "helpful": score }));
    for view in ["", "?view=summary", "?view=steps"] {
        assert_eq!(
            bench.get(&format!("/runs/{id}{view}")).await.json()["scores"],
            scores
        );
    }
    for view in ["", "&view=summary"] {
        let listed = bench.get(&format!("/runs?limit=2{view}")).await.json();
        assert_eq!(each(&listed, "scores"), json!([null, scores]));
    }
    assert_eq!(bench.found("score=helpful%3C0.5").await, json!([id]));
    assert_eq!(
        bench.found("score=helpful=1").await,
        json!([good["run_id"]])
    );
    assert_eq!(
        bench.found("score=helpful=1&score=other=1").await,
        json!([])
    );
    let bulk = json!({ "action": "retry", "filter": { "score": "helpful<=0.1" } });
    let preview = bench.post("/runs/bulk?preview", &bulk).await.json();
    assert_eq!(preview["examples"], json!([id]));
}

#[tokio::test]
async fn what_is_wrong_with_a_score_is_named() {
    let bench = Bench::new().await;
    let (run, fine) = (bench.ticket("p", "acme", "a").await, json!({ "value": 1 }));
    for (body, path) in [
        (json!({}), "value"),
        (json!({ "value": true }), "value"),
        (json!({ "value": "1" }), "value"),
        (json!({ "value": 1e300 }), "value"),
        (json!({ "value": 1, "comment": 1 }), "comment"),
        (
            json!({ "value": 1, "comment": "é".repeat(1_001) }),
            "comment",
        ),
        (json!({ "value": 1, "note": "" }), "note"),
    ] {
        assert_eq!(bench.put_score(&run, "a", &body).await.invalid(), [path]);
    }
    for name in ["a%3Cb", "a%20b", &"a".repeat(65)] {
        assert_eq!(bench.put_score(&run, name, &fine).await.invalid(), ["name"]);
    }
    let unknown = json!({ "run_id": "01a21420-0761-7fa5-84cf-1dbd7af0eb9f" });
    let refused = bench.put_score(&unknown, "a", &fine).await;
    refused.refused(404, "run_not_found");
    for number in 0..crane_core::limits::RUN_SCORES {
        let set = bench.put_score(&run, &format!("s{number}"), &fine).await;
        assert_eq!(set.status, StatusCode::OK);
    }
    let refused = bench.put_score(&run, "a", &fine).await;
    refused.refused(409, "conflict");
}

#[tokio::test]
async fn figures_and_their_series_follow_the_filter() {
    let bench = Bench::new().await;
    for (customer, text, value) in [
        ("acme", "late", 1),
        ("acme", "lost", 0),
        ("zeta", "late", 1),
    ] {
        let run = bench.ticket("support", customer, text).await;
        bench
            .put_score(&run, "helpful", &json!({ "value": value }))
            .await;
    }
    bench
        .ended(&one("calculator", &json!({ "expression": "1 / 0" })))
        .await;
    assert_eq!(bench.get("/stats").await.json().get("selection"), None);

    let selection = &bench.get("/stats?by=label:customer").await.json()["selection"];
    assert_eq!(
        [&selection["total"]["runs"], &selection["total"]["failed"]],
        [4, 1]
    );
    assert_eq!(
        each(&selection["groups"], "key"),
        json!(["acme", "zeta", null])
    );
    let mean = json!({ "helpful": { "mean": 0.5, "count": 2 } });
    assert_eq!(selection["groups"][0]["scores"], mean);
    for (filter, runs) in [
        ("status=", 4),
        ("status=failed", 1),
        ("plan=support&window=30d", 3),
        ("score=helpful=0", 1),
        ("content=late", 2),
        ("content=late&label=customer=zeta", 1),
        ("content=nothing", 0),
    ] {
        let stats = bench.get(&format!("/stats?{filter}")).await.json();
        let points = stats["points"].as_array().unwrap().iter();
        let accepted: u64 = points.filter_map(|point| point["accepted"].as_u64()).sum();
        assert_eq!(accepted, runs, "{filter}");
        assert_eq!(stats["selection"]["total"]["runs"], runs, "{filter}");
        assert_eq!(stats["selection"]["partial"], false, "{filter}");
    }
    for (query, name) in [
        ("by=customer", "by"),
        ("by=label:", "by"),
        ("by=label:=parent", "by"),
        ("by=plan&node=north", "node"),
        ("window=30d", "window"),
    ] {
        let refused = bench.get(&format!("/stats?{query}")).await;
        assert_eq!(refused.refused(400, "bad_request")["parameter"], name);
    }
}

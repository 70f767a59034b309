//! Stored plans: put, read, listed, deleted, and run by name.

use super::*;

fn plan(value: i64) -> Value {
    json!({ "name": "own", "input": { "n": value }, "steps": [
        { "id": "a", "tool": "echo", "input": { "v": "${input.n}" } },
        { "id": "b", "tool": "echo", "input": { "v": "${steps.a.output.v}" } },
    ] })
}

/// Stores a body of any type as the plan `sum`.
fn put_as(content_type: &str, body: &'static str) -> Request<Body> {
    Request::put(format!("{BASE}/plans/sum"))
        .header("content-type", content_type)
        .body(Body::from(body))
        .unwrap()
}

async fn delete(bench: &Bench, name: &str) -> Answer {
    let request = get(&format!("/plans/{name}")).method("DELETE");
    bench.call(request.body(Body::empty()).unwrap()).await
}

fn with_key(key: &str, body: &Value) -> Request<Body> {
    let mut request = post("/runs?wait=30s", body);
    let headers = request.headers_mut();
    headers.insert("idempotency-key", key.parse().unwrap());
    request
}

#[tokio::test]
async fn a_plan_is_stored_read_replaced_and_deleted() {
    let bench = Bench::new().await;
    let first = bench.put_plan("sum", &plan(1)).await;
    assert_eq!(first.status, StatusCode::CREATED, "{first:?}");
    let first = first.json();
    assert_eq!(
        (&first["name"], &first["steps"]),
        (&json!("sum"), &json!(2))
    );
    let at = first["stored_at"].as_str().unwrap();
    assert!(at.parse::<crane_core::Timestamp>().is_ok(), "{at}");
    let mut read = bench.get("/plans/sum").await.json();
    assert_eq!(read["plan"].take(), plan(1));
    read.as_object_mut().unwrap().remove("plan");
    assert_eq!(read, first);
    // The same again changes nothing.
    let again = bench.put_plan("sum", &plan(1)).await;
    assert_eq!(
        (again.status, again.json()),
        (StatusCode::OK, first.clone())
    );
    let yaml = "steps:\n  - {id: a, tool: echo, input: {v: 2}}\n";
    let second = bench.call(put_as("application/yaml", yaml)).await;
    assert_eq!(second.status, StatusCode::OK, "{second:?}");
    let second = second.json();
    assert_ne!(second["version"], first["version"]);
    assert_eq!(second["steps"], 1);
    let steps = json!([{ "id": "a", "tool": "echo", "input": { "v": 2 } }]);
    let read = bench.get("/plans/sum").await.json();
    assert_eq!(read["plan"], json!({ "steps": steps }));
    let deleted = delete(&bench, "sum").await;
    assert_eq!((deleted.status, deleted.json()), (StatusCode::OK, second));
    delete(&bench, "sum").await.refused(404, "not_found");
    bench.get("/plans/sum").await.refused(404, "not_found");
}

#[tokio::test]
async fn an_invalid_plan_is_refused_as_in_a_run() {
    let bench = Bench::new().await;
    let wrong = json!({ "name": 1, "steps": [{ "id": "a", "tool": "nope" }, { "id": "a" }] });
    let refused = bench.put_plan("sum", &wrong).await;
    let run = bench.post("/runs", &json!({ "plan": wrong })).await;
    assert!(refused.invalid().len() > 2);
    assert_eq!(refused.text, run.text);
    let paths = bench.put_plan("a%20b", &wrong).await.invalid();
    assert!(paths.iter().any(|path| path == "name"), "{paths:?}");
    for name in ["1", "%ff", "..%2fa", &"x".repeat(65)] {
        assert_eq!(bench.put_plan(name, &plan(1)).await.invalid(), ["name"]);
        let path = format!("/plans/{name}");
        bench.get(&path).await.refused(404, "not_found");
    }
    let broken = bench.call(put_as("application/json", "{")).await;
    broken.refused(400, "bad_request");
    let other = bench.call(put_as("text/plain", "{}")).await;
    other.refused(415, "unsupported_media_type");
    assert_eq!(bench.get("/plans").await.json(), json!([]));
}

#[tokio::test]
async fn plans_are_listed_by_name_page_by_page() {
    let bench = Bench::new().await;
    for name in ["c", "a", "b"] {
        bench.put_plan(name, &plan(1)).await;
    }
    let names = |list: &Answer| -> Vec<String> {
        let list = list.json();
        let names = list.as_array().unwrap().iter();
        names
            .map(|plan| plan["name"].as_str().unwrap().to_owned())
            .collect()
    };
    let all = bench.get("/plans").await;
    assert_eq!(names(&all), ["a", "b", "c"]);
    assert_eq!(all.header("x-next"), "");
    let first = bench.get("/plans?limit=2").await;
    assert_eq!(names(&first), ["a", "b"]);
    let next = first.header("x-next");
    let second = bench.get(&format!("/plans?limit=2&before={next}")).await;
    assert_eq!(names(&second), ["c"]);
    assert_eq!(second.header("x-next"), "");
    for (query, name) in [
        ("limit=0", "limit"),
        ("limit=101", "limit"),
        ("before=", "before"),
        ("before=a%20b", "before"),
        ("offset=1", "offset"),
    ] {
        let refused = bench.get(&format!("/plans?{query}")).await;
        let details = refused.refused(400, "bad_request");
        assert_eq!(details["parameter"], name, "{query}");
    }
}

#[tokio::test]
async fn a_run_is_started_with_the_name_of_a_plan() {
    let bench = Bench::new().await;
    bench.put_plan("sum", &plan(1)).await;
    let run = bench.ended(&json!({ "plan_name": "sum" })).await;
    assert_eq!(run["result"], json!({ "v": 1 }));
    let body = json!({ "plan_name": "sum", "input": { "n": 5 }, "labels": { "a": "b" } });
    let run = bench.ended(&body).await;
    assert_eq!(run["result"], json!({ "v": 5 }));
    assert_eq!(run["labels"], json!({ "a": "b" }));
    assert_eq!(run["plan"]["steps"][1]["id"], "b");
}

#[tokio::test]
async fn a_key_finds_its_run_although_the_plan_has_changed() {
    let bench = Bench::new().await;
    bench.put_plan("sum", &plan(1)).await;
    let body = json!({ "plan_name": "sum", "input": { "n": 3 } });
    let first = bench.call(with_key("k", &body)).await;
    assert_eq!(first.status, StatusCode::CREATED, "{first:?}");
    // Now it would refuse the input.
    let other = json!({ "input": { "m": 1 }, "steps": [{ "id": "a", "tool": "echo" }] });
    bench.put_plan("sum", &other).await;
    let again = bench.call(with_key("k", &body)).await;
    assert_eq!((again.status, &again.text), (StatusCode::OK, &first.text));
    let refused = bench.call(with_key("l", &body)).await;
    assert_eq!(refused.invalid(), ["input.n"]);
    delete(&bench, "sum").await;
    let again = bench.call(with_key("k", &body)).await;
    assert_eq!((again.status, &again.text), (StatusCode::OK, &first.text));
    let same_plan = json!({ "plan": plan(1), "input": { "n": 3 } });
    let conflict = bench.call(with_key("k", &same_plan)).await;
    conflict.refused(409, "conflict");
}

#[tokio::test]
async fn a_name_is_refused_when_unknown_or_beside_a_plan() {
    let bench = Bench::new().await;
    bench.put_plan("refund", &plan(1)).await;
    let refused = bench.post("/runs", &json!({ "plan_name": "refnd" })).await;
    assert_eq!(refused.invalid(), ["plan_name"]);
    assert!(refused.text.contains("did you mean"), "{refused:?}");
    let unknown = bench.get("/plans/refnd").await;
    assert_eq!(unknown.refused(404, "not_found")["plan"], "refnd");
    assert!(unknown.text.contains("did you mean"), "{unknown:?}");
    for beside in [
        json!({ "plan_name": "refund", "plan": plan(1) }),
        json!({ "plan_name": "refund", "prompt": "calculate 1" }),
        json!({ "plan_name": "refund", "plan": plan(1), "prompt": "calculate 1" }),
    ] {
        let refused = bench.post("/runs", &beside).await;
        assert_eq!(refused.invalid(), ["plan_name"]);
        assert!(refused.text.contains("give one of them"), "{refused:?}");
    }
    for name in [json!(7), json!(["refund"]), json!("")] {
        let refused = bench.post("/runs", &json!({ "plan_name": name })).await;
        assert_eq!(refused.invalid(), ["plan_name"], "{name}");
    }
}

#[tokio::test]
async fn a_stopping_node_changes_no_plans() {
    let bench = Bench::new().await;
    bench.put_plan("sum", &plan(1)).await;
    bench.api.life.advance(Phase::Draining);
    let refused = bench.put_plan("sum", &plan(2)).await;
    refused.refused(503, "unavailable");
    delete(&bench, "sum").await.refused(503, "unavailable");
    assert_eq!(bench.get("/plans/sum").await.json()["plan"], plan(1));
}

#[tokio::test]
async fn a_plan_uses_stored_plans_as_they_are_when_its_run_begins() {
    let bench = Bench::new().await;
    let uses = |name: &str| json!({ "steps": [{ "id": "s", "plan": name }] });
    for missing in [
        bench.put_plan("twice", &uses("sum")).await,
        bench.post("/runs", &json!({ "plan": uses("sum") })).await,
    ] {
        assert_eq!(missing.invalid(), ["plan.steps[0].plan"]);
    }
    bench.put_plan("sum", &plan(1)).await;
    let twice = bench.put_plan("twice", &uses("sum")).await;
    assert_eq!(twice.status, StatusCode::CREATED, "{twice:?}");
    let stored = bench.get("/plans/twice").await.json();
    assert_eq!(stored["plan"], uses("sum"));
    // They may not use each other in a circle.
    let circle = bench.put_plan("sum", &uses("twice")).await;
    assert!(circle.text.contains("in a cycle"), "{circle:?}");
    circle.refused(422, "validation_error");

    let body = json!({ "plan": uses("twice") });
    let first = bench.call(with_key("k", &body)).await;
    assert_eq!(first.status, StatusCode::CREATED, "{first:?}");
    let run = first.json();
    assert_eq!(run["result"], json!({ "v": 1 }));
    assert_eq!(run["plan"]["plans"]["sum"], plan(1));
    bench.put_plan("sum", &plan(2)).await;
    let named = bench.ended(&json!({ "plan_name": "twice" })).await;
    assert_eq!(named["result"], json!({ "v": 2 }));
    // The key stands for the request as it was sent.
    let again = bench.call(with_key("k", &body)).await;
    assert_eq!((again.status, &again.text), (StatusCode::OK, &first.text));
    let yaml = Request::post(format!("{BASE}/runs?wait=30s"))
        .header("content-type", "application/yaml")
        .body(Body::from("steps: [{id: s, plan: twice}]"));
    let run = bench.call(yaml.unwrap()).await.json();
    assert_eq!(run["result"], json!({ "v": 2 }));
}

#[tokio::test]
async fn hides_the_credentials_in_a_stored_plan() {
    let bench = Bench::new().await;
    let input = json!({ "headers": { "authorization": "Bearer hush" } });
    bench.put_plan("p", &one("echo", &input)["plan"]).await;
    let shown = bench.get("/plans/p").await.text;
    assert!(shown.contains("***") && !shown.contains("hush"), "{shown}");
    assert_eq!(
        bench.ended(&json!({ "plan_name": "p" })).await["result"],
        input
    );
}

//! The light views of a run, its graph, windows of its events, searches and compression.

use crane_api_types::{RunGraph, RunSteps, StepDetail};
use crane_core::limits;

use super::documents::{document, fits};
use super::*;

/// A run with a step that succeeds in its third attempt, loops, and a fan.
fn varied() -> Value {
    let mut steps = vec![
        json!({ "id": "flaky", "tool": "fail", "input": { "times": 2, "message": "not yet" }, "retry": { "initial": "1ms" } }),
        json!({ "id": "page", "for_each": "${input.list}", "depends_on": ["flaky"], "steps": [
            { "id": "fetch", "tool": "echo", "input": { "x": "PAYLOAD", "headers": { "authorization": "Bearer hush" } } },
            { "id": "digest", "tool": "echo", "depends_on": ["fetch"] },
        ] }),
        json!({ "id": "all", "for_each": "${input.list}", "tool": "echo" }),
        json!({ "id": "sub", "for_each": "${input.list}", "plan": "inner" }),
    ];
    steps.extend(
        (0..6).map(|n| json!({ "id": format!("f{n}"), "tool": "echo", "depends_on": ["page"] })),
    );
    let plans = json!({ "inner": { "steps": [{ "id": "q", "tool": "echo" }] } });
    json!({ "plan": { "steps": steps, "plans": plans }, "input": { "list": ["PAYLOAD", 2] } })
}

async fn path_of(bench: &Bench, body: &Value) -> String {
    format!(
        "/runs/{}",
        bench.ended(body).await["run_id"].as_str().unwrap()
    )
}

#[tokio::test]
async fn lists_all_steps_without_payloads() {
    let bench = Bench::new().await;
    let run = path_of(&bench, &varied()).await;
    let answer = bench.get(&format!("{run}?view=steps")).await;
    assert!(!answer.text.contains("PAYLOAD"), "{answer:?}");
    let steps: RunSteps = serde_json::from_str(&answer.text).unwrap();
    assert_eq!(json!(steps), answer.json());
    assert_eq!(steps.execution_log.len(), 20);
    let digest = steps
        .execution_log
        .iter()
        .find(|step| step.id == "page.1.digest")
        .unwrap();
    assert_eq!(
        json!([digest.parent, digest.depends_on]),
        json!(["page", ["page.1.fetch"]])
    );
    let summary = bench.get(&format!("{run}?view=summary")).await.json();
    assert_eq!(summary["spent"], bench.get(&run).await.json()["spent"]);
}

#[tokio::test]
async fn shows_a_step_with_its_attempts_and_rules() {
    let bench = Bench::new().await;
    let run = path_of(&bench, &varied()).await;
    let step = bench.get(&format!("{run}/steps/flaky")).await.json();
    assert_eq!(
        each(&step["history"], "status"),
        json!(["failed", "failed", "completed"])
    );
    assert_eq!(
        each(&step["history"], "error"),
        json!(["not yet", "not yet", null])
    );
    assert_eq!(step["options"]["retry"]["initial"], "1ms");
    let mut read = json!(serde_json::from_str::<StepDetail>(&step.to_string()).unwrap());
    // The released type can gain no field.
    assert_eq!(step["reference"].as_str().map(str::len), Some(32));
    read["reference"] = step["reference"].clone();
    assert_eq!(read, step);
    for (address, member) in [("page.0.fetch", "tool_input"), ("page", "options")] {
        let shown = bench.get(&format!("{run}/steps/{address}")).await.json()[member].to_string();
        assert!(
            shown.contains("PAYLOAD") && !shown.contains("hush"),
            "{shown}"
        );
    }
}

#[tokio::test]
async fn draws_a_run_as_its_plan_was_drawn() {
    let bench = Bench::new().await;
    let planned = bench.post("/runs?plan=graph", &varied()).await;
    fits(&document(&bench).await, "post", "/runs", &planned);
    assert_eq!(bench.get("/runs").await.json(), json!([]));
    let run = path_of(&bench, &varied()).await;
    let graph = async |query: &str| bench.get(&format!("{run}/graph?{query}")).await.json();
    let whole = graph("").await;
    for member in ["id", "row", "column"] {
        assert_eq!(
            each(&whole["nodes"], member),
            each(&planned.json()["nodes"], member)
        );
    }
    let ids = json!([
        "flaky",
        "all",
        "sub",
        "sub.*.q",
        "page",
        "page.*.fetch",
        "page.*.digest",
        "f0..f5"
    ]);
    assert_eq!(each(&whole["nodes"], "id"), ids);
    assert_eq!(
        each(&each(&whole["nodes"], "counts"), "completed"),
        json!([1, 2, 1, 2, 1, 2, 2, 6])
    );
    assert_eq!(
        each(&whole["edges"], "to"),
        json!(["page", "f0..f5", "page.*.digest"])
    );
    let ungrouped: RunGraph = serde_json::from_value(graph("group=false").await).unwrap();
    assert_eq!(
        (
            ungrouped.nodes.len(),
            ungrouped.groups.len(),
            ungrouped.columns
        ),
        (13, 2, 4)
    );
    for (under, ids) in [
        ("page", json!(["page.0", "page.1"])),
        ("page.1", json!(["page.1.fetch", "page.1.digest"])),
        ("sub.0", json!(["sub.0.q"])),
    ] {
        assert_eq!(
            each(&graph(&format!("under={under}")).await["nodes"], "id"),
            ids
        );
    }
    assert_eq!(
        bench
            .post("/runs?plan=graph", &one("none", &json!({})))
            .await
            .invalid()
            .len(),
        1
    );
}

#[tokio::test]
async fn returns_windows_of_the_same_events() {
    let bench = Bench::new().await;
    let path = format!("{}/events", path_of(&bench, &varied()).await);
    let request = get(&path).header("accept", "application/json");
    let all = bench
        .call(request.body(Body::empty()).unwrap())
        .await
        .json();
    let all = all.as_array().unwrap();
    let window = async |query: &str| bench.get(&format!("{path}?{query}")).await.json();
    assert_eq!(window("after=0").await, json!(all));
    assert_eq!(window("after=2&limit=3").await, json!(all[2..5]));
    assert_eq!(window("before=9&last=2").await, json!(all[6..8]));
    assert_eq!(
        each(&window("step=flaky").await, "attempt"),
        json!([1, 1, 2, 2, 3, 3])
    );
    assert_eq!(window("step=page.1").await.as_array().unwrap().len(), 4);
}

#[tokio::test]
async fn views_are_documented_and_equal_at_each_node() {
    let (_network, a, b, _) = spread::pair().await;
    let (run, document) = (path_of(&a, &varied()).await, document(&a).await);
    for (route, rest, status) in [
        ("", "?view=steps", 200),
        ("", "?view=summary", 200),
        ("", "?view=all", 400),
        ("/graph", "/graph", 200),
        ("/graph", "/graph?under=page.2", 404),
        ("/graph", "/graph?group=no", 400),
        ("/steps/{address}", "/steps/flaky", 200),
        ("/steps/{address}", "/steps/none", 404),
        ("/events", "/events?last=3", 200),
        ("/events", "/events?step=none", 404),
        ("/events", "/events?limit=1001", 400),
        ("/events", "/events?limit=1&last=1", 400),
    ] {
        let path = format!("{run}{rest}");
        let answer = a.get(&path).await;
        assert_eq!(answer.status, status, "{rest}: {answer:?}");
        assert_eq!(answer.text, b.get(&path).await.text);
        fits(&document, "get", &format!("/runs/{{id}}{route}"), &answer);
    }
}

#[tokio::test]
async fn finds_runs_of_all_nodes_by_text_tool_and_retries() {
    let (_network, a, b, _) = spread::pair().await;
    let mut failing = one(
        "fail",
        &json!({ "kind": "permanent", "message": "Überlauf", "key": "PAYLOAD" }),
    );
    failing["labels"] = json!({ "team": "red" });
    let failed = a.ended(&failing).await["run_id"]
        .as_str()
        .unwrap()
        .to_owned();
    let mut retried = one("fail", &json!({}));
    retried["plan"]["steps"][0]["retry"] = json!({ "initial": "1h", "max": "1h" });
    let retried = a.submit(&retried).await;
    while b.get("/runs?retrying=true").await.json() == json!([]) {
        tokio::task::yield_now().await;
    }
    for (query, ids, total) in [
        ("text=%C3%BCBERL", json!([failed]), "1"),
        ("text=team=r", json!([failed]), "1"),
        (&format!("text={failed:.30}"), json!([failed]), "1"),
        ("text=payload", json!([]), "0"),
        ("retrying=true", json!([retried]), "1"),
        ("tool=fail&limit=1", json!([retried]), "2"),
        ("tool=fail&offset=1", json!([failed]), "2"),
        (&format!("tool=fail&before={retried}"), json!([failed]), "2"),
        ("tool=fail&status=failed", json!([failed]), "1"),
        ("tool=fail&text=calculate", json!([]), "0"),
    ] {
        for node in [&a, &b] {
            let found = node.get(&format!("/runs?view=summary&{query}")).await;
            assert_eq!(each(&found.json(), "run_id"), ids, "{query}");
            assert_eq!(
                (found.header("x-total-count"), found.header("x-next")),
                (total, ""),
                "{query}"
            );
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_search_stops_early_and_can_be_continued() {
    let bench = Bench::new().await;
    let oldest = bench.submit(&json!({ "prompt": "needle" })).await;
    for _ in 0..limits::COUNTED_RUNS {
        bench.submit(&json!({ "prompt": "hay" })).await;
    }
    let newest = bench.submit(&json!({ "prompt": "needle" })).await;
    let mut page = bench.get("/runs?text=needle&limit=1").await;
    assert_eq!(
        (page.header("x-total-count"), page.header("x-next")),
        ("1", &*newest)
    );
    while page.json()[0]["run_id"] != oldest {
        page = bench
            .get(&format!(
                "/runs?text=needle&before={}",
                page.header("x-next")
            ))
            .await;
        assert_eq!(page.status, 200);
    }
}

#[tokio::test]
async fn compresses_large_responses_but_no_streams() {
    let bench = Bench::new().await;
    let small = path_of(&bench, &varied()).await;
    let steps = json!([{ "id": "a", "tool": "echo" }]);
    let large = json!({ "plan": { "steps": steps }, "input": { "text": "x".repeat(17_000) } });
    let run = path_of(&bench, &large).await;
    let accepting = |path: &str| {
        get(path)
            .header("accept-encoding", "br, gzip")
            .body(Body::empty())
            .unwrap()
    };
    let response = bench.send(accepting(&run)).await;
    assert_eq!(response.headers()["content-encoding"], "gzip");
    let packed = response.into_body().collect().await.unwrap().to_bytes();
    let text = std::io::read_to_string(flate2::read::GzDecoder::new(&*packed)).unwrap();
    let plain = bench.get(&run).await;
    assert_eq!(
        (&text, plain.header("content-length")),
        (&plain.text, &*text.len().to_string())
    );
    for path in ["/me", &small, "/runs/events", &format!("{run}/events")] {
        assert!(
            !bench
                .send(accepting(path))
                .await
                .headers()
                .contains_key("content-encoding"),
            "{path}"
        );
    }
}

#[tokio::test]
async fn compresses_responses_that_are_sent_in_pieces() {
    let bench = Bench::new().await;
    let steps = json!([{ "id": "a", "tool": "echo" }]);
    let body = json!({ "plan": { "steps": steps }, "input": { "text": "x".repeat(17_000) } });
    let mut run = String::new();
    for _ in 0..10 {
        run = path_of(&bench, &body).await;
    }
    for path in ["/runs", &format!("{run}/events")] {
        let request = |encoding: &str| {
            let request = get(path).header("accept", "application/json");
            let request = request.header("accept-encoding", encoding);
            request.body(Body::empty()).unwrap()
        };
        let packed = bench.send(request("gzip")).await.into_body();
        let packed = packed.collect().await.unwrap().to_bytes();
        let text = std::io::read_to_string(flate2::read::GzDecoder::new(&*packed)).unwrap();
        let plain = bench.send(request("identity")).await.into_body();
        assert_eq!(plain.collect().await.unwrap().to_bytes(), text, "{path}");
    }
}

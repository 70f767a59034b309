//! The documents tell the truth: every answer fits the shape that the OpenAPI document gives it.

use jsonschema::Validator;

use super::*;

pub(super) async fn document(bench: &Bench) -> Value {
    let answer = bench.get("/openapi.json").await;
    assert_eq!(answer.header("content-type"), "application/json");
    answer.json()
}

/// The validator of a shape of the document.
fn shape(document: &Value, schema: &Value) -> Validator {
    let mut schema = schema.clone();
    schema["components"] = document["components"].clone();
    jsonschema::draft202012::options()
        .should_validate_formats(true)
        .build(&schema)
        .unwrap()
}

/// Compares an answer with the document.
#[track_caller]
pub(super) fn fits(document: &Value, method: &str, path: &str, answer: &Answer) {
    let operation = &document["paths"][format!("{BASE}{path}")][method];
    let mut response = &operation["responses"][answer.status.as_str()];
    assert!(
        response.is_object(),
        "{method} {path}: {answer:?} is not documented"
    );
    if let Some(reference) = response["$ref"].as_str() {
        response = document.pointer(&reference[1..]).unwrap();
    }
    let schema = &response["content"]["application/json"]["schema"];
    let body = answer.json();
    let errors: Vec<String> = shape(document, schema)
        .iter_errors(&body)
        .map(|e| e.to_string())
        .collect();
    assert!(errors.is_empty(), "{method} {path}: {errors:?} in {body}");
}

#[tokio::test]
async fn makes_an_openapi_3_1_document_without_dangling_references() {
    let bench = Bench::new().await;
    let document = document(&bench).await;
    assert_eq!(document["openapi"], "3.1.0");
    for path in [
        "/runs",
        "/runs/{id}",
        "/runs/{id}/events",
        "/runs/{id}/retry",
        "/waits",
        "/runs/{id}/steps",
        "/runs/{id}/signals/{name}",
        "/runs/{id}/signals",
        "/plans",
        "/plans/{name}",
        "/tools",
        "/tools/{name}",
        "/tools/{name}/test",
        "/tools/{name}/breaker",
        "/health/live",
        "/openapi.json",
        "/docs",
        "/schemas/plan",
    ] {
        assert!(
            document["paths"][format!("{BASE}{path}")].is_object(),
            "{path}"
        );
    }
    let operations = document["paths"].as_object().unwrap().values();
    for operation in operations.flat_map(|item| item.as_object().unwrap().values()) {
        for (status, response) in operation["responses"].as_object().unwrap() {
            let described = !response["description"].is_null() || !response["$ref"].is_null();
            assert!(described, "{status} of {}", operation["operationId"]);
        }
    }
    let mut stack = vec![&document];
    while let Some(value) = stack.pop() {
        match value {
            Value::Object(members) => {
                if let Some(Value::String(reference)) = members.get("$ref") {
                    assert!(document.pointer(&reference[1..]).is_some(), "{reference}");
                }
                stack.extend(members.values());
            }
            Value::Array(items) => stack.extend(items),
            _ => {}
        }
    }
}

#[tokio::test]
async fn answers_have_the_shapes_of_the_document() {
    let bench = Bench::new().await;
    let document = document(&bench).await;
    let check = |method: &str, path: &str, answer: &Answer| fits(&document, method, path, answer);
    let kinds = [
        json!({ "prompt": "calculate 1 + 1 and add a todo to rest" }),
        json!({ "prompt": "sing" }),
        json!({ "plan": { "final_goal": "all kinds of steps", "steps": [
            { "id": "f", "tool": "fail", "on_error": "continue", "retry": { "max_attempts": 2, "initial": "1ms" } },
            { "id": "s", "tool": "echo", "when": false, "depends_on": ["f"] },
            { "id": "e", "tool": "echo", "input": { "x": [1, null, "y"] } },
        ] }, "labels": { "a": "b" } }),
    ];
    for body in &kinds {
        let ended = bench.post("/runs?wait=30s", body).await;
        assert_eq!(ended.status, StatusCode::CREATED, "{ended:?}");
        check("post", "/runs", &ended);
        let id = ended.json()["run_id"].as_str().unwrap().to_owned();
        check(
            "get",
            "/runs/{id}",
            &bench.get(&format!("/runs/{id}")).await,
        );
        let list = get(&format!("/runs/{id}/events")).header("accept", "application/json");
        let list = bench.call(list.body(Body::empty()).unwrap()).await;
        check("get", "/runs/{id}/events", &list);
        check(
            "post",
            "/runs/{id}/retry",
            &bench.post(&format!("/runs/{id}/retry"), &json!({})).await,
        );
    }
    check("post", "/runs", &bench.post("/runs", &sleeper()).await);
    check("get", "/runs", &bench.get("/runs").await);
    check(
        "post",
        "/runs",
        &bench.post("/runs", &json!({ "x": 1 })).await,
    );
    check("get", "/runs", &bench.get("/runs?limit=0").await);
    check("get", "/runs", &bench.get("/runs?view=summary").await);
    check("get", "/runs/{id}", &bench.get("/runs/x").await);
    check("get", "/tools", &bench.get("/tools").await);
    check("get", "/tools/{name}", &bench.get("/tools/http").await);
    let order = json!({ "state": "open" });
    check(
        "post",
        "/tools/{name}/breaker",
        &bench.post("/tools/http/breaker", &order).await,
    );
    for tool in ["echo", "fail"] {
        let trial = bench.post(&format!("/tools/{tool}/test"), &json!({})).await;
        check("post", "/tools/{name}/test", &trial);
    }
    for path in [
        "/schemas/plan",
        "/me",
        "/cluster",
        "/supervision",
        "/health",
        "/metrics",
    ] {
        check("get", path, &bench.get(path).await);
    }
}

#[tokio::test]
async fn waiting_runs_have_the_shapes_of_the_document() {
    let bench = Bench::new().await;
    let document = document(&bench).await;
    let plan = json!({ "plan": {
        "plans": { "ask": { "steps": [{ "id": "q", "wait": { "ask": "${input.n}?" } }] } },
        "steps": [
            { "id": "all", "for_each": "${input.list}", "max_parallel": 2, "tolerate": "10%",
              "plan": "ask", "input": { "n": "${item}" } },
            { "id": "turns", "until": "turn > 1", "every": "1s", "max_turns": 2, "timeout": "1h",
              "steps": [{ "id": "go", "wait": { "signal": "go", "default": null } }] },
            { "id": "pay", "wait": { "approval": "Pay?" } },
        ],
    }, "input": { "list": [1, 2, 3] } });
    let run = bench.post("/runs", &plan).await;
    fits(&document, "post", "/runs", &run);
    let id = run.json()["run_id"].as_str().unwrap().to_owned();
    for (path, request) in [
        ("/runs/{id}", ""),
        ("/runs/{id}/steps", "/steps"),
        ("/runs/{id}/steps/{address}/input", "/steps/all.0/input"),
        ("/runs/{id}/steps/{address}/output", "/steps/pay/output"),
    ] {
        let answer = bench.get(&format!("/runs/{id}{request}")).await;
        fits(&document, "get", path, &answer);
    }
    for (path, request) in [
        ("/runs/{id}/signals/{name}", "/signals/go"),
        ("/runs/{id}/signals/{name}", "/signals/gone"),
        ("/runs/{id}/steps/{address}/answer", "/steps/all.0.q/answer"),
        ("/runs/{id}/steps/{address}/approve", "/steps/pay/approve"),
        ("/runs/{id}/steps/{address}/reject", "/steps/pay/reject"),
    ] {
        let answer = bench
            .post(&format!("/runs/{id}{request}"), &json!({}))
            .await;
        fits(&document, "post", path, &answer);
    }
    let events = get(&format!("/runs/{id}/events")).header("accept", "application/json");
    let events = bench.call(events.body(Body::empty()).unwrap()).await;
    fits(&document, "get", "/runs/{id}/events", &events);
}

#[tokio::test]
async fn open_waits_have_the_shapes_of_the_document() {
    let bench = Bench::new().await;
    let document = document(&bench).await;
    let plan = json!({ "steps": [
        { "id": "a", "wait": { "approval": "Pay?" }, "timeout": "1h" },
        { "id": "b", "wait": { "ask": "Who?", "schema": { "type": "string" } } },
    ] });
    bench.submit(&json!({ "plan": plan })).await;
    let waits = bench.get("/waits").await;
    assert_eq!(waits.json().as_array().unwrap().len(), 2);
    fits(&document, "get", "/waits", &waits);
    fits(
        &document,
        "get",
        "/waits",
        &bench.get("/waits?kind=x").await,
    );
}

#[tokio::test]
async fn stored_plans_have_the_shapes_of_the_document() {
    let bench = Bench::new().await;
    let document = document(&bench).await;
    let check = |method: &str, path: &str, answer: &Answer| fits(&document, method, path, answer);
    let plan = sleeper()["plan"].take();
    for plan in [&plan, &plan, &json!({})] {
        let put = bench.put_plan("sleep", plan).await;
        check("put", "/plans/{name}", &put);
    }
    check("get", "/plans", &bench.get("/plans").await);
    for name in ["sleep", "slep"] {
        let path = format!("/plans/{name}");
        check("get", "/plans/{name}", &bench.get(&path).await);
        let delete = get(&path).method("DELETE").body(Body::empty()).unwrap();
        check("delete", "/plans/{name}", &bench.call(delete).await);
    }
}

#[tokio::test]
async fn a_shape_that_is_wrong_is_found() {
    let bench = Bench::new().await;
    let document = document(&bench).await;
    let run = shape(&document, &json!({ "$ref": "#/components/schemas/Run" }));
    let mut good = bench.ended(&json!({ "prompt": "calculate 1" })).await;
    assert!(run.is_valid(&good));
    good["status"] = json!("done");
    assert!(!run.is_valid(&good));
    good.as_object_mut().unwrap().remove("status");
    assert!(!run.is_valid(&good));
}

#[tokio::test]
async fn what_may_be_sent_fits_the_document_and_what_may_not_does_not() {
    let bench = Bench::new().await;
    bench.put_plan("a", &sleeper()["plan"]).await;
    let document = document(&bench).await;
    let message = shape(&document, &json!({ "$ref": "#/components/schemas/NewRun" }));
    let plan = json!({ "steps": [{ "id": "a", "tool": "echo", "retry": { "initial": "1s" } }] });
    for good in [
        json!({ "prompt": "calculate 1" }),
        json!({ "prompt": "x", "plan": null, "input": null, "labels": null }),
        json!({ "plan": plan, "input": { "a": 1 }, "labels": { "a": "b" } }),
        json!({ "plan_name": "a", "plan": null }),
    ] {
        assert!(message.is_valid(&good), "{good}");
        assert_eq!(bench.post("/runs", &good).await.status, StatusCode::CREATED);
    }
    for bad in [
        json!({}),
        json!({ "prompt": "" }),
        json!({ "prompt": " " }),
        json!({ "prompt": "x", "plan": plan }),
        json!({ "plan_name": "a", "plan": plan }),
        json!({ "plan_name": "a b" }),
        json!({ "prompt": "x", "wait": "1s" }),
        json!({ "plan": { "steps": [] } }),
        json!({ "plan": { "steps": [{ "id": "a b", "tool": "echo" }] } }),
        json!({ "prompt": "x", "labels": { "a=b": "c" } }),
        json!({ "prompt": "x", "labels": { "a": 1 } }),
        json!({ "prompt": "x", "input": [] }),
    ] {
        assert!(!message.is_valid(&bad), "{bad}");
        bench.post("/runs", &bad).await.invalid();
    }
}

#[tokio::test]
async fn the_schema_of_a_plan_admits_examples_and_has_the_limits() {
    let mut config = Config::default();
    config.limits.steps = 77;
    let bench = Bench::with(config).await;
    let schema = bench.get("/schemas/plan").await.json();
    assert_eq!(schema["$defs"]["steps"]["maxItems"], 77);
    let schema = jsonschema::draft202012::new(&schema).unwrap();
    let examples = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples");
    let mut count = 0;
    for entry in std::fs::read_dir(examples).unwrap() {
        let path = entry.unwrap().path();
        if path
            .extension()
            .is_some_and(|extension| extension == "yaml")
        {
            let plan = crane_server::plan_file::read(&path, 1 << 20).unwrap().value;
            assert!(schema.is_valid(&plan), "{}", path.display());
            count += 1;
        }
    }
    assert!(count > 0);
}

#[tokio::test]
async fn the_schema_of_a_plan_refuses_what_the_node_refuses() {
    let bench = Bench::new().await;
    let schema = bench.get("/schemas/plan").await.json();
    let schema = jsonschema::draft202012::new(&schema).unwrap();
    let step = |fields: &Value| {
        let mut step = json!({ "id": "a", "wait": "3d" });
        for (name, value) in fields.as_object().unwrap() {
            step[name] = value.clone();
        }
        json!({ "steps": [step] })
    };
    let time = "2027-01-31T09:00:00Z";
    for (fields, is_valid) in [
        (json!({}), true),
        (json!({ "kind": "wait" }), true),
        (json!({ "kind": "job" }), false),
        (json!({ "wait": { "until": time } }), true),
        (json!({ "wait": { "until": time, "schema": {} } }), false),
        (json!({ "wait": { "until": time, "default": null } }), false),
        (
            json!({ "wait": { "approval": "Pay?", "default": null } }),
            true,
        ),
        (
            json!({ "wait": { "approval": "Pay?", "schema": {} } }),
            false,
        ),
        (json!({ "wait": { "ask": "Who?", "schema": {} } }), true),
    ] {
        let plan = step(&fields);
        assert_eq!(schema.is_valid(&plan), is_valid, "{fields}");
        let put = bench.put_plan("a", &plan).await;
        assert_eq!(put.status.is_success(), is_valid, "{put:?}");
    }
    // What a schema cannot express.
    for (fields, path) in [
        (json!({ "kind": "tool" }), "kind"),
        (json!({ "timeout": "1h" }), "timeout"),
        (
            json!({ "wait": { "until": time }, "timeout": "1h" }),
            "timeout",
        ),
    ] {
        let refused = bench.put_plan("a", &step(&fields)).await;
        assert_eq!(refused.invalid(), [format!("plan.steps[0].{path}")]);
    }
}

#[tokio::test]
async fn the_page_needs_nothing_but_the_node() {
    let bench = Bench::new().await;
    let page = bench.get("/docs").await;
    assert_eq!(page.header("content-type"), "text/html; charset=utf-8");
    for elsewhere in ["http://", "https://", "src=", "@import", " url("] {
        assert!(!page.text.contains(elsewhere), "{elsewhere}");
    }
    let root = bench
        .call(Request::get("/docs").body(Body::empty()).unwrap())
        .await;
    assert_eq!(root.text, page.text);
}

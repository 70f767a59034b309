//! Signals, approvals and answers; and the steps that wait for them.

use super::*;

/// A request with a token, and without a body if that is empty.
async fn post_as(bench: &Bench, token: &str, path: &str, body: &str) -> Answer {
    let request = Request::post(format!("{BASE}{path}"))
        .header("authorization", format!("Bearer {token}"))
        .header("content-type", "application/json");
    let body = match body {
        "" => Body::empty(),
        body => Body::from(body.to_owned()),
    };
    bench.call(request.body(body).unwrap()).await
}

/// A run of these steps, submitted with a token.
async fn submit_as(bench: &Bench, token: &str, steps: &Value) -> String {
    let body = json!({ "plan": { "steps": steps } }).to_string();
    let answer = post_as(bench, token, "/runs", &body).await;
    assert_eq!(answer.status, StatusCode::CREATED, "{answer:?}");
    answer.json()["run_id"].as_str().unwrap().to_owned()
}

async fn submit(bench: &Bench, steps: &Value) -> String {
    submit_as(bench, "-", steps).await
}

/// The run when it has ended.
async fn ended(bench: &Bench, id: &str) -> Value {
    let run = bench.api.node.runtime().ended(id.parse().unwrap()).await;
    assert!(run.unwrap().is_some());
    let request = get(&format!("/runs/{id}")).header("authorization", "Bearer admin");
    let request = request.body(Body::empty()).unwrap();
    bench.call(request).await.json()
}

#[tokio::test]
async fn the_first_decision_counts_and_another_one_names_it() {
    let bench = access::secured().await;
    let steps = json!([{ "id": "pay", "wait": { "approval": "Pay?" } }]);
    let id = submit_as(&bench, "submit", &steps).await;
    let pay = format!("/runs/{id}/steps/pay");
    // The second time the run has ended.
    for _ in 0..2 {
        let body = r#"{"comment":"fine"}"#;
        let approved = post_as(&bench, "operate", &format!("{pay}/approve"), body).await;
        assert_eq!(approved.status, StatusCode::OK, "{approved:?}");
        assert_eq!(approved.json()["run_id"], json!(id));
    }
    let rejected = post_as(&bench, "admin", &format!("{pay}/reject"), "").await;
    let details = rejected.refused(409, "conflict");
    assert_eq!(
        (&details["by"], &details["step"], &details["run_id"]),
        (&json!("operate"), &json!("pay"), &json!(id))
    );
    assert!(details["at"].is_string(), "{details}");
    let output = get(&format!("{pay}/output")).header("authorization", "Bearer read");
    let output = bench.call(output.body(Body::empty()).unwrap()).await;
    assert_eq!(output.header("content-type"), "application/json");
    let output = output.json();
    assert_eq!(
        (&output["approved"], &output["by"], &output["comment"]),
        (&json!(true), &json!("operate"), &json!("fine"))
    );
}

#[tokio::test]
async fn an_approval_needs_its_role_whichever_way_it_is_sent() {
    let bench = access::secured().await;
    let steps = json!([
        { "id": "done", "wait": { "signal": "paid" } },
        { "id": "q", "wait": { "ask": "Well?" } },
        { "id": "pay", "wait": { "approval": "Pay?" } },
        { "id": "ship", "depends_on": ["pay"], "wait": { "approval": "Ship?" } },
    ]);
    let id = submit_as(&bench, "submit", &steps).await;
    let yes = r#"{"approved":true}"#;
    for path in [
        "signals/pay",
        "signals/ship",
        "steps/pay/answer",
        "steps/pay/approve",
    ] {
        let refused = post_as(&bench, "submit", &format!("/runs/{id}/{path}"), yes).await;
        let details = refused.refused(403, "forbidden");
        let expected = json!({ "needed": "operate", "role": "submit" });
        assert_eq!(details, expected, "{path}");
    }
    for (path, status) in [("signals/paid", 202), ("steps/q/answer", 200)] {
        let sent = post_as(&bench, "submit", &format!("/runs/{id}/{path}"), yes).await;
        assert_eq!(sent.status.as_u16(), status, "{sent:?}");
    }
    let early = post_as(&bench, "operate", &format!("/runs/{id}/signals/ship"), yes).await;
    assert_eq!(early.status, StatusCode::ACCEPTED, "{early:?}");
    let path = format!("/runs/{id}/steps/pay/answer");
    let approved = post_as(&bench, "operate", &path, yes).await;
    assert_eq!(approved.status, StatusCode::OK, "{approved:?}");
    assert_eq!(ended(&bench, &id).await["status"], "completed");
}

#[tokio::test]
async fn invalid_data_is_refused_and_the_wait_continues() {
    let bench = Bench::new().await;
    let id = submit(
        &bench,
        &json!([
            { "id": "pay", "wait": { "approval": "Pay?" } },
            { "id": "q", "wait": { "ask": "How many?", "schema": { "type": "integer" } } },
        ]),
    )
    .await;
    let send = async |path: &str, body: &str| {
        post_as(&bench, "-", &format!("/runs/{id}/{path}"), body).await
    };
    for (path, body, expected) in [
        ("steps/q/answer", r#""many""#, ""),
        ("steps/q/answer", "", ""),
        ("signals/q", "1.5", ""),
        ("signals/pay", r#"{"approved":"yes"}"#, "approved"),
        ("steps/pay/approve", r#"{"input":{"a":1}}"#, "input"),
        ("steps/pay/approve", r#"{"coment":"x"}"#, ""),
        ("steps/pay/reject", r#"{"comment":1}"#, ""),
        ("steps/pay/approve", "[]", ""),
    ] {
        let refused = send(path, body).await;
        assert_eq!(refused.invalid(), [expected], "{path} {body}");
    }
    let question = send("steps/q/approve", "").await;
    assert_eq!(question.refused(409, "conflict")["step"], "q");
    let run = bench.get(&format!("/runs/{id}")).await.json();
    assert_eq!(run["status"], "waiting");
    assert_eq!(run["execution_log"][0]["waiting_for"]["text"], "Pay?");
    assert_eq!(send("steps/pay/approve", "").await.status, StatusCode::OK);
    assert_eq!(send("steps/q/answer", "3").await.status, StatusCode::OK);
    assert_eq!(ended(&bench, &id).await["result"], 3);
}

#[tokio::test]
async fn an_answer_may_come_before_its_question() {
    let bench = access::secured().await;
    let steps = json!([
        { "id": "first", "wait": { "signal": "go" } },
        { "id": "pay", "depends_on": ["first"], "wait": { "approval": "Pay?" } },
        { "id": "q", "depends_on": ["pay"], "wait": { "ask": "How many?", "schema": { "type": "integer" } } },
        { "id": "each", "depends_on": ["q"], "for_each": [1],
          "steps": [{ "id": "ship", "wait": { "approval": "Ship?", "default": null }, "timeout": "1ms" }] },
    ]);
    let id = submit_as(&bench, "submit", &steps).await;
    let send = async |path: &str, body: &str| {
        post_as(&bench, "operate", &format!("/runs/{id}/{path}"), body).await
    };
    let forbidden = format!("/runs/{id}/steps/pay/answer");
    let forbidden = post_as(&bench, "submit", &forbidden, r#"{"approved":true}"#).await;
    forbidden.refused(403, "forbidden");
    for body in ["", r#"{"comment":null}"#] {
        let approved = send("steps/pay/approve", body).await;
        assert_eq!(approved.status, StatusCode::OK, "{approved:?}");
    }
    let rejected = send("steps/pay/reject", "").await;
    let details = rejected.refused(409, "conflict");
    assert_eq!(details["by"], "operate", "{details}");
    assert_eq!(send("steps/q/answer", r#""many""#).await.invalid(), [""]);
    assert_eq!(send("steps/q/answer", "3").await.status, StatusCode::OK);
    let early = send("steps/each.0.ship/approve", "").await;
    assert!(early.text.contains("has not asked yet"), "{early:?}");
    early.refused(409, "conflict");
    assert_eq!(send("signals/go", "").await.status, StatusCode::ACCEPTED);
    let run = ended(&bench, &id).await;
    assert_eq!(run["execution_log"][2]["output"], 3, "{run}");
}

#[tokio::test]
async fn unknown_names_are_refused_with_the_known_ones() {
    let bench = Bench::new().await;
    let id = submit(
        &bench,
        &json!([
            { "id": "first", "tool": "echo" },
            { "id": "done", "wait": { "signal": "paid" } },
            { "id": "q", "wait": { "ask": "Well?" } },
        ]),
    )
    .await;
    let refused = async |path: &str| {
        let answer = post_as(&bench, "-", &format!("/runs/{id}/{path}"), "").await;
        answer.refused(404, "not_found")
    };
    let details = refused("signals/pait").await;
    assert_eq!(details, json!({ "name": "pait", "known": ["paid", "q"] }));
    for step in ["first", "page.3.q", "%F0%9F%98%80"] {
        let details = refused(&format!("steps/{step}/answer")).await;
        assert_eq!(details["known"], json!(["done", "q"]), "{step}");
    }
    refused("signals/%ff").await;
    for run in ["abc", "01a21420-0761-7fa5-84cf-1dbd7af0eb9f"] {
        let answer = post_as(&bench, "-", &format!("/runs/{run}/signals/paid"), "").await;
        answer.refused(404, "run_not_found");
    }
}

#[tokio::test]
async fn a_signal_without_a_body_is_an_object_and_counts_once() {
    let bench = Bench::new().await;
    let steps = json!([
        { "id": "one", "wait": { "signal": "paid" } },
        { "id": "two", "depends_on": ["one"], "wait": { "signal": "paid" } },
    ]);
    for header in ["idempotency-key", "webhook-id"] {
        let id = submit(&bench, &steps).await;
        let send = async |key: &str| {
            let request = Request::post(format!("{BASE}/runs/{id}/signals/paid"));
            let request = request.header(header, key).body(Body::empty()).unwrap();
            bench.call(request).await
        };
        for key in ["a", "a"] {
            assert_eq!(send(key).await.status, StatusCode::ACCEPTED);
        }
        let output = bench.get(&format!("/runs/{id}/steps/one/output")).await;
        assert_eq!(output.json(), json!({}));
        let two = bench.get(&format!("/runs/{id}/steps/two/output")).await;
        assert_eq!(two.refused(404, "not_found")["step"], "two");
        assert_eq!(send("b").await.status, StatusCode::ACCEPTED);
        assert_eq!(ended(&bench, &id).await["result"], json!({}));
        // A repeated webhook is not refused because the run has ended; a new one is.
        assert_eq!(send("a").await.status, StatusCode::ACCEPTED);
        let late = send("c").await.refused(409, "conflict");
        assert_eq!(late["run_id"], json!(id));
        send("two words").await.refused(400, "bad_request");
    }
}

#[tokio::test]
async fn steps_inside_a_loop_are_listed_page_by_page() {
    let bench = Bench::new().await;
    let id = submit(
        &bench,
        &json!([
            { "id": "page", "for_each": [1, 2, 3], "steps": [{ "id": "q", "wait": { "ask": "${item}?" } }] },
            { "id": "pay", "wait": { "approval": "Pay?" } },
        ]),
    )
    .await;
    let several = post_as(&bench, "-", &format!("/runs/{id}/signals/q"), "").await;
    let expected = json!(["page.0.q", "page.1.q", "page.2.q"]);
    assert_eq!(several.refused(409, "conflict")["steps"], expected);
    let answer = format!("/runs/{id}/steps/page.1.q/answer");
    assert_eq!(post_as(&bench, "-", &answer, "7").await.status, 200);

    let list = async |query: &str| {
        let page = bench.get(&format!("/runs/{id}/steps?{query}")).await;
        assert_eq!(page.status, StatusCode::OK, "{page:?}");
        let steps = page.json();
        let ids = steps.as_array().unwrap().iter();
        let ids = ids.map(|step| step["id"].as_str().unwrap().to_owned());
        (ids.collect::<Vec<_>>(), page.header("x-next").to_owned())
    };
    let (steps, next) = list("under=page&limit=2").await;
    assert_eq!(steps, ["page.2.q", "page.1.q"]);
    assert_eq!(next, "page.1.q");
    let (steps, next) = list("under=page&limit=2&before=page.1.q").await;
    assert_eq!(steps, ["page.0.q"]);
    assert_eq!(next, "");
    assert_eq!(list("status=completed").await.0, ["page.1.q"]);
    assert_eq!(list("status=waiting&under=page").await.0.len(), 2);
    assert_eq!(list("").await.0, ["page.2.q", "page.1.q", "page.0.q"]);
    for (query, name) in [
        ("limit=0", "limit"),
        ("status=done", "status"),
        ("offset=1", "offset"),
    ] {
        let refused = bench.get(&format!("/runs/{id}/steps?{query}")).await;
        assert_eq!(refused.refused(400, "bad_request")["parameter"], name);
    }
    let unknown = bench.get(&format!("/runs/{id}/steps?under=pages")).await;
    assert_eq!(unknown.refused(404, "not_found")["step"], "pages");
}

#[tokio::test]
async fn steps_that_have_not_started_are_listed_by_their_status() {
    let bench = Bench::new().await;
    let steps = json!([{ "id": "page", "for_each": [1, 2], "steps": [
        { "id": "q", "wait": { "ask": "${item}?" } },
        { "id": "t", "tool": "echo", "depends_on": ["q"] },
        { "id": "s", "tool": "echo", "when": "index > 9" },
    ] }]);
    let id = submit(&bench, &steps).await;
    for (query, expected) in [
        ("", &["page.1.q", "page.0.q"][..]),
        ("status=pending", &["page.1.t", "page.0.t"]),
        ("status=skipped", &["page.1.s", "page.0.s"]),
        ("under=page.1", &["page.1.q"]),
        (
            "under=page.1&status=pending,skipped",
            &["page.1.s", "page.1.t"],
        ),
    ] {
        let steps = bench.get(&format!("/runs/{id}/steps?{query}")).await.json();
        let ids = steps.as_array().unwrap().iter().map(|step| &step["id"]);
        assert_eq!(ids.collect::<Vec<_>>(), expected, "{query}");
    }
    let unknown = bench.get(&format!("/runs/{id}/steps?under=page.2")).await;
    assert_eq!(unknown.refused(404, "not_found")["step"], "page.2");
}

#[tokio::test]
async fn the_input_of_a_step_is_shown_without_credentials() {
    let bench = Bench::new().await;
    let input = json!({ "headers": { "authorization": "Bearer hidden" }, "n": 1 });
    let run = bench.ended(&one("echo", &input)).await;
    let path = format!("/runs/{}/steps/a/input", run["run_id"].as_str().unwrap());
    let shown = bench.get(&path).await;
    assert_eq!(shown.json()["n"], 1);
    assert!(!shown.text.contains("hidden"), "{shown:?}");
}

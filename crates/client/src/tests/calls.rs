//! Calls: what is repeated, what is not, and what the user is notified of.

use crane_api_types::{ErrorType, Role};
use crane_core::event::WaitKind;
use crane_core::run::RetryOptions;
use crane_core::{RunId, RunStatus, Seq, StepStatus};
use serde_json::json;

use super::server::{Act, Server, answer};
use super::{client, notifications_about, options};
use crate::{Client, Error, NewRun, Options, RunQuery, StepFilter, WaitQuery};

const ID: &str = "0199d3a0-1f2e-7c3b-9a4d-5e6f708192a3";

fn id() -> RunId {
    ID.parse().unwrap()
}

fn run(status: &str, seq: u64) -> String {
    json!({
        "run_id": ID, "status": status, "seq": seq, "node": "n1", "result": 30.0, "labels": {},
        "execution_log": [], "created_at": "2026-01-02T03:04:05.000006Z",
    })
    .to_string()
}

fn sum() -> NewRun {
    NewRun::prompt("calculate 1 + 1")
}

fn header<'a>(request: &'a str, name: &str) -> Option<&'a str> {
    let line = request.lines().find_map(|line| line.strip_prefix(name));
    line.map(|rest| rest.trim_start_matches(':').trim())
}

#[tokio::test]
async fn calls_share_a_connection_and_carry_the_token() {
    let ok = Act::Say(answer(200, "[]"));
    let server = Server::start([ok.clone(), ok.clone(), ok]).await;
    let client = Client::new(Options {
        token: Some("s3cret".to_owned()),
        ..options(&format!("{}/proxy/", server.address))
    })
    .unwrap();
    assert!(client.tools().await.unwrap().is_empty());
    let query = RunQuery {
        statuses: vec![RunStatus::Failed, RunStatus::Cancelled],
        labels: vec![("team".to_owned(), "a&b".to_owned())],
        limit: 7,
        offset: 14,
        ..RunQuery::default()
    };
    let page = client.runs(&query).await.unwrap();
    assert_eq!((page.total, page.runs.len()), (14, 0));
    assert_eq!(server.connections(), 1);
    let requests = server.requests();
    assert!(requests[0].starts_with("get /proxy/api/v1/tools http/1.1\r\n"));
    let list =
        "get /proxy/api/v1/runs?limit=7&offset=14&status=failed%2ccancelled&label=team%3da%26b ";
    assert!(requests[1].starts_with(list), "{}", requests[1]);
    assert_eq!(header(&requests[1], "authorization"), Some("bearer s3cret"));
    assert!(!format!("{client:?}").contains("s3cret"));
    client.summaries(&query).await.unwrap();
    let list = "get /proxy/api/v1/runs?view=summary&limit=7&offset=14&status=";
    assert!(server.requests()[2].starts_with(list));
}

#[tokio::test]
async fn reads_what_the_token_allows() {
    let identity = r#"{"name":"ci","role":"submit","tools":null,"token_required":true}"#;
    let server = Server::start([Act::Say(answer(200, identity))]).await;
    let identity = client(&server).me().await.unwrap();
    assert_eq!(identity.name.as_deref(), Some("ci"));
    assert_eq!(identity.role, Role::Submit);
    assert!(server.requests()[0].starts_with("get /api/v1/me "));
}

#[tokio::test]
async fn replaces_a_connection_that_the_server_has_closed() {
    let trial = r#"{"success":true,"output":{},"error":null,"duration_ms":1.0}"#;
    let server = Server::start([
        Act::SayAndClose(answer(200, "[]")),
        Act::Say(answer(200, trial)),
        Act::Say(answer(404, "")),
    ])
    .await;
    let client = client(&server);
    client.tools().await.unwrap();
    // The connection's task notices the end when it runs.
    tokio::task::yield_now().await;
    assert!(
        client
            .try_tool("../echo", &json!({}))
            .await
            .unwrap()
            .success
    );
    assert!(client.tool("..").await.is_err());
    let requests = server.requests();
    assert!(requests[1].starts_with("post /api/v1/tools/..%2fecho/test "));
    assert!(requests[2].starts_with("get /api/v1/tools/%252e%252e "));
    assert_eq!(notifications_about(&server), [""; 0]);
}

#[tokio::test]
async fn repeats_a_submit_with_the_same_key_when_it_was_lost() {
    let server = Server::start([
        Act::SayAndClose(String::new()),
        Act::SayAndClose("HTTP/1.1 200 OK\r\ncontent-length: 99\r\n\r\n{".to_owned()),
        Act::Say(answer(200, &run("running", 3))),
    ])
    .await;
    let submitted = client(&server).submit(&sum(), Some("key-1")).await.unwrap();
    assert_eq!(
        (submitted.run_id, submitted.status),
        (id(), RunStatus::Running)
    );
    let requests = server.requests();
    assert_eq!(requests.len(), 3);
    for request in &requests {
        assert_eq!(header(request, "idempotency-key"), Some("key-1"));
        assert!(request.ends_with("\r\n\r\n{\"prompt\":\"calculate 1 + 1\"}"));
    }
    let lines = notifications_about(&server);
    assert_eq!(lines.len(), 1, "{lines:?}");
    assert!(lines[0].contains("was lost") && lines[0].contains("trying again"));
}

#[tokio::test]
async fn keeps_the_key_when_the_run_may_have_been_accepted() {
    let server = Server::start([
        Act::SayAndClose(String::new()),
        Act::Say(answer(
            503,
            r#"{"error_type": "unavailable", "detail": "no majority"}"#,
        )),
        Act::Say(answer(200, &run("running", 3))),
    ])
    .await;
    client(&server).submit(&sum(), None).await.unwrap();
    let requests = server.requests();
    assert_eq!(requests.len(), 3);
    let key = header(&requests[0], "idempotency-key");
    assert!(key.is_some());
    assert!(
        requests
            .iter()
            .all(|request| header(request, "idempotency-key") == key)
    );
}

#[tokio::test]
async fn never_repeats_what_has_an_effect_each_time() {
    let server = Server::start([Act::SayAndClose(String::new())]).await;
    let tried = client(&server).try_tool("echo", &json!({})).await;
    let error = tried.unwrap_err();
    assert!(matches!(error, Error::Lost { .. }), "{error}");
    assert_eq!(server.requests().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn reports_a_refused_connection_at_once() {
    let address = {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        format!("http://{}", listener.local_addr().unwrap())
    };
    let start = tokio::time::Instant::now();
    let error = Client::new(options(&address))
        .unwrap()
        .submit(&sum(), None)
        .await;
    assert_eq!(
        error.unwrap_err().to_string(),
        format!("cannot reach {address}: connection refused; is `crane serve` running there?")
    );
    assert!(start.elapsed().is_zero(), "no pause");
}

#[tokio::test]
async fn reads_a_refusal_and_does_not_repeat() {
    let body = json!({"error_type": "validation_error", "detail": "not valid",
        "details": {"errors": [{"path": "prompt", "message": "is empty"}]}});
    let redirect = "HTTP/1.1 307 X\r\nlocation: http://127.0.0.1:1/\r\ncontent-length: 0\r\n\r\n";
    let server = Server::start([
        Act::Say(answer(422, &body.to_string())),
        Act::Say(answer(500, "")),
        Act::Say(redirect.to_owned()),
    ])
    .await;
    let client = client(&server);
    let Err(Error::Refused(refusal)) = client.submit(&sum(), None).await else {
        panic!("accepted");
    };
    assert_eq!(refusal.error_type, ErrorType::ValidationError);
    assert_eq!(refusal.findings[0].path, "prompt");
    assert!(client.run(id()).await.unwrap_err().is(ErrorType::Other));
    let redirected = client.run(id()).await.unwrap_err().to_string();
    assert!(
        redirected.contains("redirects to http://127.0.0.1:1/"),
        "{redirected}"
    );
    assert_eq!(server.requests().len(), 3);
}

#[tokio::test]
async fn repeats_a_call_when_the_server_is_unavailable() {
    let later = "HTTP/1.1 503 X\r\nretry-after: 0\r\ncontent-length: 0\r\n\r\n";
    let server = Server::start([
        Act::Say(later.to_owned()),
        Act::Say(later.to_owned()),
        Act::Say(answer(200, &run("pending", 1))),
    ])
    .await;
    let run = client(&server).run(id()).await.unwrap();
    assert_eq!(run.seq, Seq(1));
    assert_eq!(server.requests().len(), 3);
}

#[tokio::test]
async fn reports_a_response_that_no_node_sends() {
    let server = Server::start([
        Act::Say(answer(200, "<html>hello</html>")),
        Act::Say(answer(200, "{\"run_id\":7}")),
        Act::Say(answer(200, &run("dancing", 1))),
        Act::SayAndClose("SSH-2.0-OpenSSH_9.2\r\n".to_owned()),
    ])
    .await;
    let client = client(&server);
    for expected in ["expected value", "UUID", "dancing", "perhaps https"] {
        let error = client.run(id()).await.unwrap_err();
        assert!(matches!(error, Error::Invalid { .. }), "{error:?}");
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[tokio::test]
async fn a_lost_retry_has_happened_when_the_run_has_new_events() {
    for (seq, happened) in [(8, true), (5, false)] {
        let server = Server::start([
            Act::SayAndClose(String::new()),
            Act::Say(answer(200, &run("running", seq))),
        ])
        .await;
        let retried = client(&server)
            .retry(id(), Seq(5), &RetryOptions::default())
            .await;
        assert_eq!(retried.is_ok(), happened);
        assert!(server.requests()[0].starts_with(&format!("post /api/v1/runs/{ID}/retry ")));
    }
}

fn stored(name: &str) -> String {
    json!({ "name": name, "version": "1f", "steps": 2, "stored_at": "2026-01-02T03:04:05.000006Z" })
        .to_string()
}

#[tokio::test]
async fn stored_plans_are_listed_over_all_pages() {
    let page = format!("[{}]", stored("a"));
    let first = answer(200, &page).replacen("\r\n", "\r\nx-next: a\r\n", 1);
    let last = format!("[{}]", stored("b"));
    let server = Server::start([
        Act::Say(first),
        Act::Say(answer(200, &last)),
        Act::Say(answer(201, &stored("c"))),
        Act::Say(answer(200, &stored("c"))),
    ])
    .await;
    let client = client(&server);
    let plans = client.plans().await.unwrap();
    let names: Vec<&str> = plans.iter().map(|plan| plan.name.as_str()).collect();
    assert_eq!(names, ["a", "b"]);
    let plan = json!({ "steps": [] });
    assert_eq!(client.put_plan("c", &plan).await.unwrap().steps, 2);
    assert_eq!(client.delete_plan("c").await.unwrap().name, "c");
    let requests = server.requests();
    let starts = [
        "get /api/v1/plans?limit=100 ",
        "get /api/v1/plans?limit=100&before=a ",
        "put /api/v1/plans/c ",
        "delete /api/v1/plans/c ",
    ];
    for (request, start) in requests.iter().zip(starts) {
        assert!(request.starts_with(start), "{request}");
    }
    assert!(requests[2].ends_with("\r\n\r\n{\"steps\":[]}"));
}

#[tokio::test]
async fn open_waits_are_read_with_what_continues_the_list() {
    let wait = json!({
        "run_id": ID, "step": "page.3.ok", "kind": "approval", "text": "Pay?", "schema": null,
        "since": "2026-01-02T03:04:05.000006Z", "expires_at": null, "labels": {},
        "of_a_later_version": 1,
    });
    let page = answer(200, &json!([wait]).to_string());
    let page = page.replacen("\r\n", "\r\nx-next: 17.a\r\n", 1);
    let server = Server::start([Act::Say(page)]).await;
    let query = WaitQuery {
        kinds: vec![WaitKind::Ask, WaitKind::Approval],
        labels: vec![("team".to_owned(), "a".to_owned())],
        limit: 5,
        before: Some("16.a".to_owned()),
    };
    let page = client(&server).waits(&query).await.unwrap();
    assert_eq!(page.waits[0].step.as_str(), "page.3.ok");
    assert_eq!(page.waits[0].kind, WaitKind::Approval);
    assert_eq!(page.next.as_deref(), Some("17.a"));
    let list = "get /api/v1/waits?limit=5&kind=ask%2capproval&label=team%3da&before=16.a ";
    assert!(server.requests()[0].starts_with(list));
}

fn summary() -> String {
    json!({
        "run_id": ID, "goal": "g", "status": "running", "labels": {}, "seq": 5, "node": "n1",
        "steps": {"pending": 0, "running": 1, "waiting": 0, "completed": 0, "failed": 0, "skipped": 0,
            "cancelled": 0},
        "created_at": "2026-01-02T03:04:05.000006Z",
    })
    .to_string()
}

#[tokio::test]
async fn a_signal_has_the_same_key_when_it_is_repeated() {
    let ok = Act::Say(answer(200, &summary()));
    let server = Server::start([
        Act::SayAndClose(String::new()),
        ok.clone(),
        ok.clone(),
        ok.clone(),
        ok,
    ])
    .await;
    let client = client(&server);
    let run = client.signal(id(), "paid", &json!(7), None).await.unwrap();
    assert_eq!(run.seq, Seq(5));
    client.approve(id(), "page.3.pay", None).await.unwrap();
    let pay = crate::Asker {
        step: "pay",
        since: Some(crane_core::Timestamp(1)),
    };
    client.reject(id(), pay, Some("no")).await.unwrap();
    client.answer(id(), "q", &json!("yes")).await.unwrap();
    let requests = server.requests();
    let key = header(&requests[0], "idempotency-key");
    assert!(key.is_some());
    assert_eq!(header(&requests[1], "idempotency-key"), key);
    for (request, route, body) in [
        (&requests[1], "signals/paid", "7"),
        (&requests[2], "steps/page.3.pay/approve", "{}"),
        (
            &requests[3],
            "steps/pay/reject?since=1970-01-01t00%3a00%3a00.000001z",
            "{\"comment\":\"no\"}",
        ),
        (&requests[4], "steps/q/answer", "\"yes\""),
    ] {
        let start = format!("post /api/v1/runs/{ID}/{route} ");
        assert!(request.starts_with(&start), "{request}");
        assert!(request.ends_with(&format!("\r\n\r\n{body}")), "{request}");
    }
}

#[tokio::test]
async fn steps_are_read_page_by_page_and_payloads_as_they_are() {
    let step = json!({"step_number": 4, "id": "page.0.q", "kind": "wait", "tool_name": null,
        "status": "waiting", "success": false, "attempts": 1,
        "waiting_for": {"kind": "ask", "since": "2026-01-02T03:04:05.000006Z", "text": "1?"}});
    let page = answer(200, &format!("[{step}]"));
    let server = Server::start([
        Act::Say(page.replacen("\r\n", "\r\nx-next: page.0.q\r\n", 1)),
        Act::Say(answer(200, "[1.50]")),
    ])
    .await;
    let client = client(&server);
    let filter = StepFilter {
        under: Some("page".to_owned()),
        statuses: vec![StepStatus::Waiting, StepStatus::Failed],
        limit: 1,
        before: Some("page.1.q".to_owned()),
    };
    let page = client.steps(id(), &filter).await.unwrap();
    assert_eq!(page.next.as_deref(), Some("page.0.q"));
    assert_eq!(page.steps[0].waiting_for.as_ref().unwrap().kind, "ask");
    let output = client.step_output(id(), "page.0.q").await.unwrap();
    assert_eq!(output.as_str(), "[1.50]");
    let requests = server.requests();
    let list = format!(
        "get /api/v1/runs/{ID}/steps?limit=1&status=waiting&status=failed&under=page&before=page.1.q "
    );
    assert!(requests[0].starts_with(&list), "{}", requests[0]);
}

//! Links under which a run is answered: the page, and what is sent through it.

use std::sync::Mutex;

use crane_actors::tool::{CallContext, Outcome, Tool};
use crane_core::event::Event;
use crane_core::tool::{ToolError, ToolSpec};
use crane_core::{RunId, Seq};
use futures_util::future::BoxFuture;

use super::*;

/// Keeps what it is called with: nothing else shows a link.
#[derive(Clone, Default)]
struct Spy(Arc<Mutex<Vec<Value>>>);

impl Tool for Spy {
    fn spec(&self) -> ToolSpec {
        ToolSpec::new("spy", "keeps its input", json!({ "type": "object" }))
    }

    fn call(&self, input: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        self.0.lock().unwrap().push(input);
        Box::pin(async { Ok(json!({}).into()) })
    }
}

/// A run that waits `count` times, and the path of its link.
pub(super) async fn waiting(bench: &Bench, step: Value, count: usize) -> (String, String) {
    let spy = Spy::default();
    let runtime = bench.api.node.runtime();
    runtime.put_tool(Arc::new(spy.clone())).unwrap();
    runtime.set_public_url("https://crane.example");
    let tell = json!({ "id": "tell", "tool": "spy", "input": { "url": "${signals.w.url}" } });
    let plan = json!({ "steps": [tell, step] });
    let id = bench.submit(&json!({ "plan": plan })).await;
    let run: RunId = id.parse().unwrap();
    let mut follower = runtime.follow(run, Seq(0)).await.unwrap().unwrap();
    let mut waits = 0;
    while waits < count {
        let record = follower.next().await.unwrap().unwrap();
        waits += usize::from(matches!(record.event, Event::StepWaiting { .. }));
    }
    let url = spy.0.lock().unwrap()[0]["url"].as_str().unwrap().to_owned();
    let path = url.strip_prefix("https://crane.example").unwrap();
    (id, path.to_owned())
}

/// The run when it has ended: it may need a slot for what follows of an answer.
pub(super) async fn ended(bench: &Bench, id: &str) -> Value {
    let ended = bench.api.node.runtime().ended(id.parse().unwrap()).await;
    assert!(ended.unwrap().is_some());
    bench.get(&format!("/runs/{id}")).await.json()
}

pub(super) async fn open(bench: &Bench, path: &str) -> Answer {
    let request = Request::get(path).header("accept", "text/html,*/*");
    bench.call(request.body(Body::empty()).unwrap()).await
}

/// Sends a form, as a browser does.
async fn click(bench: &Bench, path: &str, form: &str) -> Answer {
    let request = Request::post(path)
        .header("accept", "text/html,*/*")
        .header("sec-fetch-site", "same-origin")
        .header("content-type", "application/x-www-form-urlencoded");
    bench
        .call(request.body(Body::from(form.to_owned())).unwrap())
        .await
}

pub(super) async fn send(bench: &Bench, path: &str, body: &Value) -> Answer {
    let request = Request::post(path).header("content-type", "application/json");
    bench
        .call(request.body(Body::from(body.to_string())).unwrap())
        .await
}

pub(super) fn approval(question: &str) -> Value {
    json!({ "id": "w", "wait": { "approval": question }, "depends_on": ["tell"] })
}

#[tokio::test]
async fn a_page_asks_and_only_its_form_answers() {
    let bench = Bench::new().await;
    let (id, path) = waiting(&bench, approval("Pay <b>80</b> & go?"), 1).await;
    for _ in 0..10 {
        // Services add parameters to the links in a message.
        let page = open(&bench, &format!("{path}?utm_source=mail")).await;
        assert_eq!(page.status, StatusCode::OK, "{page:?}");
        assert_eq!(page.header("content-type"), "text/html; charset=utf-8");
        assert_eq!(page.header("referrer-policy"), "same-origin");
        assert_eq!(page.header("cache-control"), "no-store");
        let policy = page.header("content-security-policy");
        assert!(policy.contains("default-src 'none'"), "{policy}");
        assert!(policy.contains("form-action 'self'"), "{policy}");
        assert!(
            page.text.contains("Pay &lt;b&gt;80&lt;/b&gt; &amp; go?"),
            "{page:?}"
        );
        assert!(!page.text.contains("<script"), "{page:?}");
    }
    let run = bench.get(&format!("/runs/{id}")).await;
    assert_eq!(run.json()["status"], "waiting");
    assert!(!run.text.contains("crane.example"), "{run:?}");
    let form = "crane-wait=w%231&comment=it+is+fine&approved=yes";
    let thanks = click(&bench, &path, form).await;
    assert_eq!(thanks.status, StatusCode::OK, "{thanks:?}");
    let run = ended(&bench, &id).await;
    assert_eq!(run["status"], "completed");
    let result = &run["result"];
    assert_eq!(
        (&result["by"], &result["comment"]),
        (&json!("link"), &json!("it is fine"))
    );
    let page = open(&bench, &path).await;
    assert!(
        page.text.contains("This was approved through a link on 20"),
        "{page:?}"
    );
    assert!(page.text.contains("The run has ended."), "{page:?}");
    assert!(!page.text.contains("<form"), "{page:?}");
    let late = click(&bench, &path, "crane-wait=w%231&approved=no").await;
    assert_eq!(late.status, StatusCode::CONFLICT, "{late:?}");
}

#[tokio::test]
async fn programs_send_json_and_get_json() {
    let bench = Bench::new().await;
    let schema = json!({ "type": "object", "required": ["sum"], "properties": { "sum": { "type": "number" } } });
    let step = json!({ "id": "w", "wait": { "ask": "How much?", "schema": schema }, "depends_on": ["tell"] });
    let (id, path) = waiting(&bench, step, 1).await;
    let refused = send(&bench, &path, &json!({ "sum": "many" })).await;
    assert_eq!(refused.invalid(), ["sum"]);
    let request = Request::post(&path).header("content-type", "image/png");
    let refused = bench.call(request.body(Body::from("x")).unwrap()).await;
    refused.refused(415, "unsupported_media_type");
    // The page shows again what was filled in.
    let page = click(&bench, &path, "crane-wait=w%231&sum=many").await;
    assert_eq!(page.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(page.text.contains("value=\"many\"") && page.text.contains("class=\"wrong\""));
    let received = send(&bench, &path, &json!({ "sum": 5 })).await;
    assert_eq!(
        (received.status, received.json()),
        (StatusCode::OK, json!({ "run_id": id }))
    );
    assert_eq!(received.header("cache-control"), "no-store");
    let run = ended(&bench, &id).await;
    assert_eq!(run["result"], json!({ "sum": 5 }));
}

#[tokio::test]
async fn where_several_wait_the_sender_chooses() {
    let bench = Bench::new().await;
    let step = json!({
        "id": "each", "for_each": ["a", "b"], "depends_on": ["tell"],
        "steps": [{ "id": "w", "wait": { "ask": "${item}?" } }],
    });
    let (id, path) = waiting(&bench, step, 2).await;
    let page = open(&bench, &path).await;
    assert!(page.text.contains("href=\"?step=each.1.w\""), "{page:?}");
    let refused = send(&bench, &path, &json!("x"))
        .await
        .refused(409, "conflict");
    assert_eq!(refused["steps"], json!(["each.0.w", "each.1.w"]));
    let page = open(&bench, &format!("{path}?step=each.1.w")).await;
    assert!(page.text.contains("value=\"each.1.w#1\""), "{page:?}");
    let second = send(&bench, &format!("{path}?step=each.1.w"), &json!("second")).await;
    assert_eq!(second.status, StatusCode::OK, "{second:?}");
    let request = Request::post(&path).header("content-type", "text/plain");
    let first = bench.call(request.body(Body::from("first")).unwrap()).await;
    assert_eq!(first.status, StatusCode::OK, "{first:?}");
    let run = ended(&bench, &id).await;
    assert_eq!(run["result"], json!(["first", "second"]));
}

#[tokio::test]
async fn a_forged_link_and_a_foreign_page_answer_nothing() {
    let bench = Bench::new().await;
    let (id, path) = waiting(&bench, approval("Pay?"), 1).await;
    let yes = json!({ "approved": true });
    let end = if path.ends_with('0') { "1" } else { "0" };
    let other = format!("{}{end}", &path[..path.len() - 1]);
    for forged in [other.as_str(), "/answer/x", "/answer/%ff"] {
        let page = open(&bench, forged).await;
        assert_eq!(page.status, StatusCode::NOT_FOUND, "{forged}");
        assert!(page.text.contains("This link leads nowhere"), "{page:?}");
        send(&bench, forged, &yes).await.refused(404, "not_found");
    }
    let request = Request::post(&path)
        .header("content-type", "text/plain")
        .header("sec-fetch-site", "cross-site")
        .header("origin", "https://evil.example");
    let foreign = bench.call(request.body(Body::from("yes")).unwrap()).await;
    foreign.refused(403, "forbidden");
    let run = bench.get(&format!("/runs/{id}")).await.json();
    assert_eq!(run["status"], "waiting");
}

#[tokio::test]
async fn the_first_of_two_answers_counts() {
    let bench = Bench::new().await;
    let (_, path) = waiting(&bench, approval("Pay?"), 1).await;
    let (yes, no) = (json!({ "approved": true }), json!({ "approved": false }));
    let answers = tokio::join!(send(&bench, &path, &yes), send(&bench, &path, &no));
    let mut codes = [answers.0.status.as_u16(), answers.1.status.as_u16()];
    codes.sort_unstable();
    assert_eq!(codes, [200, 409], "{answers:?}");
}

#[tokio::test]
async fn reads_json_that_is_sent_as_a_form_and_hides_links_in_it() {
    let bench = Bench::new().await;
    let step = json!({ "id": "s", "depends_on": ["tell"], "wait": { "signal": "w" } });
    let (id, path) = waiting(&bench, step, 1).await;
    let body = json!({ "callback": format!("https://crane.example{path}") });
    let request = Request::post(path).header("content-type", "application/x-www-form-urlencoded");
    bench
        .call(request.body(Body::from(body.to_string())).unwrap())
        .await;
    assert_eq!(
        ended(&bench, &id).await["result"],
        json!({ "callback": "answer://w" })
    );
}

#[tokio::test]
async fn the_page_shows_characters_that_would_reorder_its_question() {
    let bench = Bench::new().await;
    let schema = json!({"type": "string", "enum": ["to \u{202e}bob"]});
    let step = json!({"id": "w", "wait": {"ask": "Pay \u{202e}9001?", "schema": schema}, "depends_on": ["tell"]});
    let (_, link) = waiting(&bench, step, 1).await;
    let page = open(&bench, &link).await.text;
    assert!(page.contains(r"<h1>Pay \u202e9001?"), "{page}");
    // What the form sends back is unchanged.
    assert!(page.contains("\"to \u{202e}bob\">to \\u202ebob<"), "{page}");
    assert_eq!(page.matches('\u{202e}').count(), 1, "{page}");
}

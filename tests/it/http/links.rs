//! Links to answer a run, from the call that gets one to the answer: a service that calls back, and a person
//! who approves.

use std::thread;

use super::*;

/// The path of a link, for a connection that knows the node.
#[track_caller]
fn path(url: &str) -> String {
    let at = url.find("/answer/").unwrap();
    assert!(url.starts_with("http://127.0.0.1:"), "{url}");
    url[at..].to_owned()
}

fn post(node: &Serving, path: &str, body: &Value) -> Answer {
    let headers = "content-type: application/json\r\n";
    node.ask("POST", path, headers, body.to_string().as_bytes())
}

/// Reads the events of a run up to the first of this type.
fn wait_for(node: &Serving, id: &str, event: &str) {
    let mut stream = node.follow(id, "");
    stream.head().unwrap();
    let mut seen = String::new();
    while !seen.contains(&format!("event: {event}\n")) {
        let chunk = stream.chunk().expect("the run has such an event");
        seen.push_str(&String::from_utf8(chunk).unwrap());
    }
}

/// An invoice; the service reports the payment, maybe before the run waits for it.
#[test]
fn a_service_calls_back() {
    let (home, service) = (Home::new(), Server::start());
    let node = Serving::start(&home);
    let id = node.submit(&json!({ "plan": { "input": { "sum": 80 }, "steps": [
        { "id": "invoice", "tool": "http", "input": {
            "method": "POST", "url": service.url, "json": { "sum": "${input.sum}", "callback": "${signals.paid.url}" },
        } },
        { "id": "payment", "depends_on": ["invoice"], "until": "output is not none", "max_turns": 3, "steps": [
            { "id": "answer", "wait": { "signal": "paid", "default": null }, "timeout": "7d" },
        ] },
    ] } }));
    let invoice = service.request();
    let callback = invoice.json()["callback"].as_str().unwrap().to_owned();
    assert_eq!(invoice.json()["sum"], 80);
    let early = post(&node, &path(&callback), &json!({ "sum": 80 }));
    assert_eq!(early.status, 200, "{early:?}");
    invoice.answer_json(&json!({ "will_call": callback }));
    let events = node.follow(&id, "").frames().concat();
    assert!(
        events.contains("\"will_call\":\"answer://paid\""),
        "{events}"
    );
    let run = node.get(&format!("/runs/{id}"));
    assert_eq!(run.json()["result"], json!({ "sum": 80 }));
    let token = path(&callback).replace("/answer/", "");
    for text in [events, run.text(), node.said()] {
        assert!(!text.contains(&token), "{text}");
    }
}

/// A refund that somebody approves; the node restarts while it waits.
#[test]
fn a_person_approves_once() {
    let (home, service) = (Home::new(), Server::start());
    let node = Serving::start(&home);
    let id = node.submit(&json!({ "plan": { "input": { "amount": 80 }, "steps": [
        { "id": "approval", "when": "input.amount > 50", "steps": [
            { "id": "ask", "tool": "http", "input": { "method": "POST", "url": service.url,
                "json": { "text": "Refund ${input.amount} EUR? ${signals.answer.url}" } } },
            { "id": "answer", "depends_on": ["ask"], "timeout": "3d",
                "wait": { "approval": "Refund ${input.amount} EUR?" } },
        ] },
        { "id": "refund", "tool": "http", "depends_on": ["approval"], "delivery": "at_most_once",
            "input": { "method": "POST", "url": service.url, "json": { "amount": "${input.amount}" } } },
    ] } }));
    let message = service.request();
    let text = text(&message.json()["text"]);
    let path = path(text.strip_prefix("Refund 80 EUR? ").unwrap());
    message.answer_json(&json!({}));
    wait_for(&node, &id, "step_waiting");
    node.kill();
    let node = Serving::start(&home);
    for _ in 0..100 {
        let page = node.ask("GET", &path, "accept: text/html\r\n", b"");
        assert_eq!(page.status, 200, "{page:?}");
        assert!(page.text().contains("<h1>Refund 80 EUR?</h1>"), "{page:?}");
    }
    assert_eq!(node.get(&format!("/runs/{id}")).json()["status"], "waiting");
    let forged = path.replace(".answer.", ".refund.");
    post(&node, &forged, &json!({ "approved": true })).refused(404, "not_found");
    let answers = thread::scope(|scope| {
        let answers = ["one", "two"].map(|comment| {
            let (node, path) = (&node, &path);
            let approval = json!({ "approved": true, "comment": comment });
            scope.spawn(move || post(node, path, &approval).status)
        });
        answers.map(|answer| answer.join().unwrap())
    });
    assert!(
        answers == [200, 409] || answers == [409, 200],
        "{answers:?}"
    );
    let refund = service.request();
    assert_eq!(refund.json(), json!({ "amount": 80 }));
    refund.answer_json(&json!({ "paid": true }));
    node.follow(&id, "").frames();
    let run = node.get(&format!("/runs/{id}")).json();
    assert_eq!(run["status"], "completed", "{run}");
}

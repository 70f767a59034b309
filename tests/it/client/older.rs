//! The command line against a server of the last release, which lacks the filter for ids and the guard of forks.

use serde_json::{Value, json};

use crate::program::{Home, Server};

const ID: &str = "0199d3a0-1f2e-7c3b-9a4d-5e6f708192a3";

fn summary(id: &str) -> Value {
    let steps = json!({"pending": 0, "running": 0, "waiting": 0, "completed": 1, "failed": 0, "skipped": 0, "cancelled": 0});
    json!({
        "run_id": id, "goal": "", "status": "completed", "labels": {}, "steps": steps, "seq": 5, "node": "n",
        "created_at": "2026-01-01T00:00:00Z",
    })
}

#[test]
fn finds_a_prefix_when_the_server_ignores_or_refuses_the_filter() {
    let (home, server) = (Home::new(), Server::start());
    let other = summary(&ID.replace("0199", "0200"));
    let refusal =
        json!({"error_type": "bad_request", "detail": "query parameter id_prefix is unknown"});
    for (status, body) in [("200 OK", json!([other])), ("400 Bad Request", refusal)] {
        let running = home.start(&format!("runs show 0199 -o ids --server {}", server.url));
        server.request().answer(status, &body.to_string());
        let list = server.request();
        assert!(!list.head.contains("id_prefix"), "{}", list.head);
        list.answer_json(&json!([other, summary(ID)]));
        let read = server.request();
        assert!(read.head.contains(ID), "{}", read.head);
        read.answer_json(&summary(ID));
        assert_eq!(running.end().stdout.trim(), ID);
    }
}

#[test]
fn refuses_to_fork_an_unknown_outcome_when_the_server_has_no_guard() {
    let (home, server) = (Home::new(), Server::start());
    let mut running = home.start(&format!("runs fork {ID} --server {}", server.url));
    let guarded = server.request();
    assert_eq!(guarded.json()["refuse_unknown_outcomes"], true);
    let errors = json!([{"path": "", "message": "unknown field `refuse_unknown_outcomes`"}]);
    let refusal =
        json!({"error_type": "validation_error", "detail": "", "details": {"errors": errors}});
    guarded.answer("422 Unprocessable Entity", &refusal.to_string());
    let preview = server.request();
    assert!(preview.head.contains("?preview"), "{}", preview.head);
    assert_eq!(preview.json().get("refuse_unknown_outcomes"), None);
    preview.answer_json(
        &json!({"kept": [], "called": ["pay"], "uncertain": [], "unknown_outcomes": ["pay"]}),
    );
    running.wait_for("add --repeat pay");
    assert_eq!(running.end().code, Some(1));
}

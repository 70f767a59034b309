//! `crane check --server`: a node passes; a server that returns wrong data does not.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::thread;

use serde_json::{Value, json};

use super::Node;
use crate::program::Home;

#[test]
#[ignore = "slow"]
fn a_node_is_sound_while_it_works_and_after_retries() {
    let home = Home::new();
    let node = Node::start(&home);
    let server = format!("--server {}", node.url);
    let slow = home.file(
        "slow.yaml",
        "steps: [{id: a, tool: sleep, input: {milliseconds: 60000}}]",
    );
    let failing = home.file("f.yaml", "steps: [{id: a, tool: fail, input: {}}]");
    home.json(&format!("run {slow} --detach -o json {server}"));
    for _ in 0..60 {
        home.crane(&format!("run --prompt 3+4 {server}"));
    }
    let failed = home.crane(&format!("run {failing} -o json {server}"));
    let failed: Value = serde_json::from_str(&failed.stdout).unwrap();
    let id = failed["run_id"].as_str().unwrap();
    home.crane(&format!("runs retry {id} {server}"));
    let checked = home.json(&format!("check -o json {server}"));
    assert_eq!(checked["findings"], json!([]));
    assert_eq!(checked["sound"], json!(true));
    // More than a page.
    assert_eq!(checked["runs"], json!(62));
    let text = home.crane(&format!("check {server}")).stdout;
    assert!(
        text.contains("62 runs") && text.contains("nothing is wrong"),
        "{text}"
    );
}

const ID: &str = "01900000-0000-7000-8000-000000000001";

/// What a server returns about one run.
#[derive(Clone)]
struct History {
    listed: Vec<Value>,
    run: (u16, Value),
    events: Value,
}

fn event(seq: u64, kind: &str, round: u64) -> Value {
    json!({ "seq": seq, "at": "2026-01-01T00:00:00Z", "type": kind, "run_id": ID,
            "step": null, "attempt": null, "round": round, "data": {} })
}

fn run(status: &str, seq: u64) -> Value {
    json!({ "run_id": ID, "status": status, "seq": seq, "node": "n", "labels": {},
            "execution_log": [], "created_at": "2026-01-01T00:00:00Z" })
}

fn sound() -> History {
    let run = run("failed", 5);
    History {
        listed: vec![run.clone()],
        run: (200, run),
        events: json!([
            event(1, "run_accepted", 1),
            event(2, "run_started", 1),
            event(3, "run_failed", 1),
            event(4, "run_reopened", 2),
            event(5, "run_failed", 2),
        ]),
    }
}

/// A server that returns this history; it ends with the test process.
fn serve(history: History) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.unwrap());
            let mut head = String::new();
            while stream.read_line(&mut head).is_ok_and(|read| read > 2) {}
            let path = head.split(' ').nth(1).unwrap_or_default();
            let (status, body) = if path.ends_with("/events") {
                (200, history.events.clone())
            } else if path.ends_with(ID) {
                history.run.clone()
            } else {
                (200, Value::from(history.listed.clone()))
            };
            let body = body.to_string();
            let length = body.len();
            // The program may have closed the connection.
            let _ = write!(
                stream.get_mut(),
                "HTTP/1.1 {status} X\r\ncontent-type: application/json\r\nconnection: close\r\n\
                 content-length: {length}\r\n\r\n{body}"
            );
        }
    });
    url
}

/// The findings of the check about a history.
#[track_caller]
fn findings(history: History) -> Vec<String> {
    let home = Home::new();
    let ended = home.crane(&format!("check -o json --server {}", serve(history)));
    let report: Value = serde_json::from_str(&ended.stdout).unwrap_or_else(|_| panic!("{ended:?}"));
    let found = report["findings"].as_array().unwrap();
    assert_eq!(report["sound"], json!(found.is_empty()));
    assert_eq!(ended.code, Some(i32::from(!found.is_empty())), "{ended:?}");
    let detail = |finding: &Value| finding["detail"].as_str().unwrap().to_owned();
    found.iter().map(detail).collect()
}

/// A change that makes a history inconsistent, and a part of the finding about it.
type Fault = (fn(&mut History), &'static str);

#[test]
fn each_fault_of_a_history_is_found() {
    assert_eq!(findings(sound()), Vec::<String>::new());
    let faults: [Fault; 12] = [
        (
            |history| drop(history.events.as_array_mut().unwrap().remove(1)),
            "event 3 follows event 1",
        ),
        (
            |history| drop(history.events.as_array_mut().unwrap().remove(0)),
            "does not accept",
        ),
        (
            |history| drop(history.events.as_array_mut().unwrap().pop()),
            "returned events up to 4",
        ),
        (
            |history| history.events[1]["type"] = json!("run_completed"),
            "ends twice",
        ),
        (
            |history| history.events[3]["type"] = json!("step_started"),
            "the end of round 1",
        ),
        (
            |history| history.events[4]["round"] = json!(1),
            "has round 1",
        ),
        (
            |history| history.events[4]["run_id"] = json!(ID.replace('1', "2")),
            "belongs to run",
        ),
        (
            |history| history.events[4]["seq"] = json!("five"),
            "it cannot be read: invalid response",
        ),
        (
            |history| history.events[4]["type"] = json!("run_completed"),
            "status failed contradicts",
        ),
        (
            |history| history.run = (404, json!({"error_type": "run_not_found", "detail": ""})),
            "it is listed, but reading it gives 404",
        ),
        (
            |history| history.run = (500, json!({})),
            "it cannot be read",
        ),
        (
            |history| history.listed.push(history.listed[0].clone()),
            "twice",
        ),
    ];
    for (fault, part) in faults {
        let mut history = sound();
        fault(&mut history);
        let found = findings(history);
        assert!(
            found.iter().any(|detail| detail.contains(part)),
            "{part}: {found:?}"
        );
    }
}

#[test]
fn a_run_that_makes_progress_meanwhile_is_read_again() {
    let mut history = sound();
    history.run.1 = run("running", 2);
    history.listed[0] = run("running", 2);
    // The response stays behind the events, and is accepted after the last attempt.
    assert_eq!(findings(history), Vec::<String>::new());
}

#[test]
fn places_that_exclude_each_other_are_refused() {
    let home = Home::new();
    for line in [
        "check --store postgres://x/y --data d",
        "check --store postgres://x/y --server http://x",
        "check --server http://x --data d",
        "check --store nonsense",
    ] {
        let ended = home.crane(line);
        assert_eq!(ended.code, Some(2), "{line}: {ended:?}");
    }
    let ended = home.crane("check --store postgres://u:secret@127.0.0.1:1/x");
    assert_eq!(ended.code, Some(1), "{ended:?}");
    assert!(!ended.stderr.contains("secret"), "{ended:?}");
}

//! The data of the first release. The JSON files beside its stores list what the old program has reported of them.

use serde_json::{Value, json};

use super::archive::{command, unpack};
use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::program::{Home, repository};

/// Keeps the runs for nodes on the machine's clock, which they may have to share with a database.
pub(crate) const RETENTION: (&str, &str) = ("CRANE__STORE__RETENTION_AGE", "18250d");

/// A home whose `crane-data` has format 1.
pub(crate) fn kept() -> Home {
    unpack("format-1")
}

/// Checks that `node` has all that `tests/stores/NAME.json` lists, and completes the unfinished runs.
pub(crate) fn assert_whole(node: &Serving, name: &str) {
    let listed = std::fs::read(repository(&format!("tests/stores/{name}.json"))).unwrap();
    let listed: Value = serde_json::from_slice(&listed).unwrap();
    let run = |id: &str| node.get(&format!("/runs/{id}")).json();
    for (id, expected) in listed["ended"].as_object().unwrap() {
        let run = run(id);
        for field in ["status", "result", "error", "labels"] {
            assert_eq!(run[field], expected[field], "{field} of {run}");
        }
        let frames = node.follow(id, "").frames();
        let events = frames.iter().filter(|frame| frame.contains("\"seq\":"));
        assert_eq!(expected["events"], events.count(), "{frames:?}");
    }
    for (id, result) in listed["unfinished"].as_object().unwrap() {
        eventually("the run has completed", || {
            // The next attempt of this step has a date, which may lie ahead of this machine's clock.
            node.post(&format!("/runs/{id}/steps/f/try-now"), &json!({}));
            run(id)["status"] == "completed"
        });
        assert_eq!(run(id)["result"], *result);
    }
    for (key, id) in listed["idempotency_keys"].as_object().unwrap() {
        let header = format!("idempotency-key: {key}\r\n");
        let repeated = node.post_with("/runs", &header, &keyed_request());
        assert_eq!(repeated.status, 200, "{}", repeated.text());
        assert_eq!(repeated.json()["run_id"], *id);
    }
    assert_eq!(node.get("/runs").header("x-total-count"), "10");
    let list = json!({"id": "list", "tool": "todo_store", "input": {"action": "list"}});
    let plan = json!({"steps": [list], "output": "${steps.list.output.todos | length}"});
    let todos = node.post("/runs?wait=30s", &json!({ "plan": plan })).json();
    assert_eq!(todos["result"], listed["todos"], "{todos}");
}

/// What was submitted with each key.
fn keyed_request() -> Value {
    json!({"labels": {"team": "x"}, "plan": {
        "input": {"n": 2},
        "steps": [
            {"id": "a", "tool": "calculator", "input": {"expression": "${input.n} * 21"}},
            {"id": "skip", "tool": "echo", "when": "steps.a.output < 0"},
            {"id": "b", "tool": "echo", "input": {"v": "${steps.a.output}", "t": "aaa"}},
        ],
        "output": "${steps.b.output.t | length + steps.b.output.v}",
    }})
}

#[test]
#[ignore = "slow"]
fn check_leaves_a_directory_as_it_is_and_a_start_migrates_it() {
    let home = kept();
    let format = || std::fs::read_to_string(home.path("crane-data/FORMAT")).unwrap();
    let checked = home.crane("check");
    assert_eq!(checked.code, Some(0), "{checked:?}");
    assert!(checked.stdout.contains("10 runs"), "{checked:?}");
    assert_eq!(format(), "crane store 1\n");
    let node = Serving::spawn(&home, command(&home, "serve --listen 127.0.0.1:0"));
    assert_eq!(format(), "crane store 2\n");
    assert_whole(&node, "format-1");
    node.kill();
    assert_eq!(home.crane("check").code, Some(0));
}

#[test]
fn a_command_without_a_server_migrates_and_says_so() {
    let home = kept();
    let output = command(&home, "runs list -o json").output().unwrap();
    let runs: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(runs.as_array().unwrap().len(), 10);
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(said.contains("migrating the data from format 1"), "{said}");
}

#[test]
fn the_rust_paths_of_the_first_release_resolve() {
    use crane::client::{Client, Listing, Message, Options};
    use crane::route::{Heard, Router};

    let message = Message {
        prompt: Some("calculate 1".to_owned()),
        ..Message::default()
    };
    assert_eq!(json!(message)["prompt"], "calculate 1");
    let client: crane_client::Client = Client::new(Options::new("http://127.0.0.1:1")).unwrap();
    assert!(client.server().contains("127.0.0.1:1"));
    let _: Option<(Listing, Heard, Router)> = None;
}

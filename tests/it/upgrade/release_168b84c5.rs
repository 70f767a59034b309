//! A store that the release 168b84c5 has written. Its `settled` runs are in a snapshot, and its `fresh` ones only in the
//! journal. `tests/stores/168b84c5.json` has its settings, open runs and chat passes, and `168b84c5-answers.json.gz` the
//! answers of that release. `tests/compatibility/test_store_168b84c5.py` continues its runs in Python.

use std::fs;
use std::process::Command;

use serde_json::{Map, Value, json};

use super::archive::{assert_sound, serve, unpack};
use super::reports::{contains, report, text};
use super::workflows::send;
use crate::program::serving::Serving;
use crate::program::{Home, repository};

const STORE: &str = "168b84c5";

fn kept() -> (Home, Value) {
    let (home, listed) = (unpack(STORE), report(STORE));
    fs::rename(home.path("crane-data"), home.path("d")).unwrap();
    home.file("crane.toml", text(&listed["config"]));
    (home, listed)
}

fn members(object: &Value) -> &Map<String, Value> {
    object.as_object().unwrap()
}

/// The paths, chats and files for which the node no longer answers as the release did.
fn differences(node: &Serving, listed: &Value) -> Vec<String> {
    let file = repository("tests/stores/168b84c5-answers.json.gz");
    let unpacked = Command::new("gzip").arg("-dc").arg(file).output().unwrap();
    let answers: Value = serde_json::from_slice(&unpacked.stdout).unwrap();
    let mut wrong = Vec::new();
    let mut compare = |kind: &str, ask: &dyn Fn(&str) -> Value| {
        for (name, expected) in members(&answers[kind]) {
            if !contains(&ask(name), expected) {
                wrong.push(name.clone());
            }
        }
    };
    compare("api", &|path| node.get(path).json());
    compare("files", &|id| {
        json!(node.get(&format!("/files/{id}")).text())
    });
    compare("messages", &|key| {
        let pass = text(&listed["threads"][key]["pass"]);
        let header = format!("authorization: Bearer {pass}\r\n");
        node.ask("GET", "/chat/messages", &header, b"").json()
    });
    wrong
}

#[track_caller]
fn act(node: &Serving, run: &str, action: &str, body: &Value) {
    let answer = node.post(&format!("/runs/{run}/{action}"), body);
    assert!(answer.status < 300, "{action}: {}", answer.text());
}

/// Takes the next task, which must be of this run. Returns it with the answer that has its record.
fn take(node: &Serving, run: &str) -> (Value, Value) {
    let poll = json!({ "session": "new", "tools": ["desk", "talk"], "slots": 0, "workflow_slots": 1, "wait": "60s" });
    let version = "x-crane-code-version: v1\r\n";
    let task = node.post_with("/work", version, &poll).json()["tasks"][0].take();
    assert_eq!(task["run_id"], run);
    let answer = send(node, &task, 1, json!({ "after": 0 }));
    (task, answer)
}

/// Ends a task that [`take`] has returned, and waits for its run.
fn complete(node: &Serving, task: &Value, answer: &Value) {
    let end = json!({ "after": answer["after"], "end": { "output": "done" } });
    assert_eq!(send(node, task, 2, end)["reason"], "ended");
    let run = text(&task["run_id"]);
    node.follow(run, "").frames();
    assert_eq!(node.get(&format!("/runs/{run}/result")).json(), "done");
}

#[test]
fn opens_whole() {
    let (home, listed) = kept();
    let node = serve(&home, &[]);
    assert_eq!(differences(&node, &listed), [""; 0]);
    node.kill();
    assert_sound(&home, STORE);
}

#[test]
fn the_open_runs_and_threads_continue() {
    let (home, listed) = kept();
    let node = serve(&home, &[]);
    for (run, waiting) in members(&listed["waiting"]) {
        let action = format!("steps/{}/answer", text(&waiting["step"]));
        act(&node, run, &action, &json!("Monday"));
        let (task, answer) = take(&node, run);
        let record = answer["record"].as_array().unwrap().iter();
        let outputs = Vec::from_iter(record.filter_map(|item| item["output"].as_str()));
        assert!(outputs[0].len() > 99_000, "{run}");
        assert_eq!(outputs[1..], ["many", "Monday"], "{run}");
        complete(&node, &task, &answer);
    }
    let thread = |key| {
        node.get(&format!("/threads/talk?key={key}&tenant=acme"))
            .json()
    };
    for (key, run) in members(&listed["delayed"]) {
        act(&node, text(run), "skip-timer", &json!({}));
        let (task, answer) = take(&node, text(run));
        let given = &task["workflow"]["thread"];
        assert_eq!(given["interrupted"][0]["input"]["text"], "refund", "{key}");
        complete(&node, &task, &answer);
        assert_eq!(thread(key)["turns"], 6, "{key}");
    }
    for (key, behind) in members(&listed["asking"]) {
        let asking = thread(key)["running"]["run_id"].take();
        act(
            &node,
            text(&asking),
            "steps/talk.refund.1/reject",
            &json!({}),
        );
        for run in [&asking, behind] {
            let (task, answer) = take(&node, text(run));
            complete(&node, &task, &answer);
        }
    }
    node.kill();
    assert_sound(&home, STORE);
}

/// The negative control.
#[test]
fn the_comparison_finds_what_a_store_has_lost() {
    let (home, listed) = kept();
    let file = "1f46c13129e0422789bcddb224ec32a2";
    fs::remove_dir_all(home.path(&format!("d/payloads/files/1f/{file}"))).unwrap();
    let node = serve(&home, &[]);
    let erased = node.post("/threads/talk/erase?key=fresh&tenant=acme", &json!({}));
    assert!(erased.status < 300, "{}", erased.text());
    let lost = differences(&node, &listed);
    for name in [file, "fresh", "/threads/talk?key=fresh&tenant=acme"] {
        assert!(lost.iter().any(|found| found == name), "{name}: {lost:?}");
    }
}

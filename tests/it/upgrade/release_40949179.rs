//! A store that the release 40949179 has written and was killed on. `tests/stores/40949179.json` has its settings, and
//! what that release has reported of it. `tests/compatibility/test_store_40949179.py` continues its runs in Python.

use serde_json::{Value, json};

use super::archive::{assert_sound, serve, unpack};
use super::reports::{contains, report, text};
use super::workflows::send;
use crate::program::Home;
use crate::program::serving::Serving;

const STORE: &str = "40949179";

fn kept() -> (Home, Value) {
    let (home, listed) = (unpack(STORE), report(STORE));
    home.file("crane.toml", text(&listed["settings"]));
    (home, listed)
}

fn start(home: &Home, listed: &Value) -> Serving {
    let settings = [
        ("GH", text(&listed["environment"]["GH"])),
        // The open delivery is for a port on loopback, which this test does not own.
        ("CRANE__TOOLS__HTTP__ALLOW_PRIVATE", "false"),
    ];
    serve(home, &settings)
}

fn without(object: &Value, name: &str) -> Value {
    let mut object = object.clone();
    object.as_object_mut().unwrap().remove(name);
    object
}

/// The paths at which the node no longer reports what the release did.
fn differences(node: &Serving, listed: &Value) -> Vec<String> {
    let (evaluation, subscription) = (&listed["evaluation"], &listed["subscription"]);
    let figures = json!({ "selection": { "groups": [listed["figures"]] } });
    let weight = json!({ "weight": listed["weights"]["acme"] });
    let mut expected = Vec::from(
        [
            ("/caps/models", listed["cap"].clone()),
            ("/tenants/acme", weight),
            ("/subscriptions/asks", without(subscription, "secret")),
            ("/stats?by=label:customer&label=customer=acme", figures),
        ]
        .map(|(path, value)| (path.to_owned(), value)),
    );
    let path = format!("/evals/{}", text(&evaluation["run_id"]));
    expected.push((path, evaluation.clone()));
    let mut wrong = Vec::new();
    for (id, run) in listed["ended"].as_object().unwrap() {
        expected.push((format!("/runs/{id}"), without(run, "events")));
        let frames = node.follow(id, "").frames();
        let events = frames.iter().filter(|frame| frame.contains("\"seq\":"));
        if run["events"] != events.count() {
            wrong.push(format!("/runs/{id}/events"));
        }
    }
    expected.retain(|(path, value)| !contains(&node.get(path).json(), value));
    wrong.extend(expected.into_iter().map(|(path, _)| path));
    for (id, content) in listed["files"].as_object().unwrap() {
        let path = format!("/files/{id}");
        if node.get(&path).text() != text(content) {
            wrong.push(path);
        }
    }
    wrong
}

#[test]
fn opens_whole() {
    let (home, listed) = kept();
    let node = start(&home, &listed);
    assert_eq!(differences(&node, &listed), [""; 0]);

    let (hook, erased) = (&listed["hook"], &listed["erased"]);
    let again = node.post("/plans/push/try-hook", &json!({ "body": hook["body"] }));
    let duplicate = json!({ "duplicate": true, "run_id": hook["run_id"] });
    assert!(contains(&again.json(), &duplicate), "{}", again.text());

    let path = format!("/runs/{}", text(&erased["run_id"]));
    assert_eq!(node.get(&path).status, 404);
    let plan = json!({ "steps": [{ "id": "a", "tool": "echo" }] });
    let request = json!({ "plan": plan, "labels": erased["labels"] });
    let key = format!("idempotency-key: {}\r\n", text(&erased["key"]));
    assert_eq!(node.post_with("/runs", &key, &request).status, 410);
    node.kill();
    assert_sound(&home, STORE);
}

#[test]
fn the_waiting_workflow_continues_with_its_record() {
    let (home, listed) = kept();
    let node = start(&home, &listed);
    let waiting = &listed["waiting"];
    let (id, step) = (text(&waiting["run_id"]), text(&waiting["step"]));
    let path = format!("/runs/{id}/steps/{step}/answer");
    let answered = node.post(&path, &waiting["answer"]);
    assert!(answered.status < 300, "{}", answered.text());

    let poll = json!({ "session": "new", "tools": ["desk"], "slots": 0, "workflow_slots": 1, "wait": "60s" });
    let task = node.post("/work", &poll).json()["tasks"][0].take();
    let answer = send(&node, &task, 1, json!({ "after": 0 }));
    let record = answer["record"].as_array().unwrap();
    let has = |item: Value| record.iter().any(|found| contains(found, &item));
    assert!(has(json!({ "output": "Where is it?" })), "{answer}");
    assert!(has(json!({ "output": waiting["answer"] })), "{answer}");

    let end = json!({ "after": answer["after"], "end": { "output": "done" } });
    assert_eq!(send(&node, &task, 2, end)["reason"], "ended");
    node.follow(id, "").frames();
    assert_eq!(node.get(&format!("/runs/{id}/result")).json(), "done");
    node.kill();
    assert_sound(&home, STORE);
}

/// The negative control.
#[test]
fn the_comparison_finds_what_a_store_has_lost() {
    let (home, listed) = kept();
    let file = "d4d9cc3898f1c32a7ed7de504bee3500";
    std::fs::remove_dir_all(home.path(&format!("d/payloads/files/d4/{file}"))).unwrap();
    let node = start(&home, &listed);
    assert!(node.delete("/caps/models").status < 300);
    let lost = ["/caps/models".to_owned(), format!("/files/{file}")];
    assert_eq!(differences(&node, &listed), lost);
}

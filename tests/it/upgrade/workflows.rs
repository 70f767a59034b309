//! Workflows that an earlier version has ended, suspended or held. `tests/stores/make-workflows` writes them.

use serde_json::{Value, json};

use super::archive::{assert_sound, serve, unpack};
use crate::program::serving::Serving;

/// The archives in `tests/stores`, oldest first.
const STORES: [&str; 1] = ["workflows"];

/// Sends the `n`th entry of a task, and returns its answer.
pub(super) fn send(node: &Serving, task: &Value, n: u32, mut entry: Value) -> Value {
    (entry["task"], entry["n"]) = (task["task"].clone(), json!(n));
    let request = json!({ "session": "new", "entries": [entry] });
    node.post("/work/calls", &request).json()["entries"][0].take()
}

/// Takes the next function, checks its record, and ends it. Returns its run.
fn replay(node: &Serving) -> String {
    let poll = json!({ "session": "new", "tools": ["order"], "slots": 0, "workflow_slots": 1, "wait": "60s" });
    let task = node.post("/work", &poll).json()["tasks"][0].take();
    assert_eq!(task["workflow"]["recorded"], true, "{task}");
    let answer = send(node, &task, 1, json!({ "after": 0 }));
    let record = answer["record"].as_array().unwrap();
    let item = |id: &str| record.iter().find(|item| item["id"] == id).unwrap();
    assert_eq!(item("now")["value"], 7);
    assert_eq!(item("charge")["output"], "x".repeat(20_000));
    assert_eq!(item("inner")["step"], "order.charge.1.first.1");
    assert_eq!(item("inner")["error"]["type"], "shop.Declined");
    assert_eq!(item("inner")["error"]["data"], json!({ "code": 51 }));
    assert_eq!(item("echo")["output"], json!({ "n": 1 }));
    let ends = ["inner", "charge", "echo"].map(|id| item(id)["seq"].as_u64().unwrap());
    assert!(ends.is_sorted(), "{ends:?}");
    let was_held = task["workflow"]["labels"]["state"] == "held";
    assert_eq!(item("charge")["keep_for"].is_object(), was_held);

    let end = json!({ "after": answer["after"], "end": { "output": "done" } });
    assert_eq!(send(node, &task, 2, end)["reason"], "ended");
    task["run_id"].as_str().unwrap().to_owned()
}

#[test]
fn workflows_of_earlier_versions_continue() {
    for store in STORES {
        let home = unpack(store);
        let node = serve(&home, &[]);
        let runs = node.get("/runs").json();
        assert_eq!(runs.as_array().unwrap().len(), 6, "{store}");
        let mut open = 0;
        for run in runs.as_array().unwrap() {
            let path = format!("/runs/{}", run["run_id"].as_str().unwrap());
            match run["labels"]["state"].as_str().unwrap() {
                "ended" => {
                    assert_eq!(run["result"], "done", "{store}");
                    continue;
                }
                "sleeping" => drop(node.post(&format!("{path}/skip-timer"), &json!({}))),
                _ => {
                    let waiting = node.get(&path).json()["waiting_for"].take();
                    assert_eq!(waiting["kind"], "diverged", "{store}");
                    let kept =
                        node.post(&format!("{path}/steps/order:code/answer"), &json!("keep"));
                    assert!(kept.status < 300, "{store}: {}", kept.text());
                }
            }
            open += 1;
        }
        assert_eq!(open, 4, "{store}");
        for _ in 0..open {
            let id = replay(&node);
            node.follow(&id, "").frames();
            assert_eq!(node.get(&format!("/runs/{id}/result")).json(), "done");
        }
        node.kill();
        assert_sound(&home, store);
    }
}

//! Warnings, recorded changes and passed signals that an earlier version has stored. `tests/stores/make-warnings` writes
//! them.

use serde_json::json;

use super::archive::{assert_sound, serve, unpack};
use super::workflows::send;
use crate::program::serving::Serving;

/// The archives in `tests/stores`, oldest first.
const STORES: [&str; 1] = ["warnings"];

/// Takes the next function, checks its record, and lets it take the signal that was passed over.
fn replay(node: &Serving) {
    let poll = json!({ "session": "new", "tools": ["order"], "slots": 0, "workflow_slots": 1, "wait": "60s" });
    let task = node.post("/work", &poll).json()["tasks"][0].take();
    let wait = json!({ "id": "late", "wait": { "signal": "paid" } });
    let answer = send(node, &task, 1, json!({ "calls": [wait] }));
    let record = answer["record"].as_array().unwrap();
    let item =
        |member: &str, value: &str| record.iter().find(|item| item[member] == value).unwrap();
    assert_eq!(item("id", "rules")["value"]["version"], 2);
    let changes = item("target", "pack")["changes"].to_string();
    assert!(changes.contains(&"x".repeat(20_000)), "{changes:.200}");
    assert_eq!(item("step", "order.signal.2")["output"], 1_200);
    assert_eq!(item("target", "approval")["output"]["approved"], true);
    assert_eq!(item("id", "late")["output"], "12 EUR");
    let end = json!({ "after": answer["after"], "end": { "output": 1_200 } });
    assert_eq!(send(node, &task, 2, end)["reason"], "ended");
}

#[test]
fn runs_of_earlier_versions_keep_their_warnings_changes_and_signals() {
    for store in STORES {
        let home = unpack(store);
        let node = serve(&home, &[]);
        let runs = node.get("/runs?warnings=true").json();
        let mut statuses = Vec::new();
        for run in runs.as_array().unwrap() {
            let warnings = run["warnings"].as_array().unwrap().iter();
            let kinds = Vec::from_iter(warnings.map(|warning| &warning["kind"]));
            assert_eq!(kinds, ["changed_value", "unfit_signal"], "{store}");
            let path = format!("/runs/{}", run["run_id"].as_str().unwrap());
            if run["status"] == "waiting" {
                let approved = node.post(
                    &format!("{path}/steps/order.approval.1/approve"),
                    &json!({}),
                );
                assert_eq!(approved.status, 200, "{store}: {}", approved.text());
                replay(&node);
            }
            assert_eq!(node.get(&format!("{path}/result")).json(), 1_200, "{store}");
            statuses.push(run["status"].as_str().unwrap());
        }
        statuses.sort_unstable();
        assert_eq!(statuses, ["completed", "completed", "waiting", "waiting"]);
        node.kill();
        assert_sound(&home, store);
    }
}

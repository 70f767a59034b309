//! Code versions, a hold and a rehearsal that an earlier version has stored. `tests/stores/make-versions` writes them.

use serde_json::{Value, json};

use super::archive::{assert_sound, serve, unpack};
use super::workflows::send;
use crate::program::serving::Serving;

/// The archives in `tests/stores`, oldest first.
const STORES: [&str; 1] = ["versions"];

/// The task that a worker of this version gets within this time, or null.
fn poll(node: &Serving, session: &str, version: &str, wait: &str) -> Value {
    let poll = json!({ "session": session, "tools": ["order"], "workflow_slots": 1, "wait": wait });
    let header = format!("x-crane-code-version: {version}\r\n");
    node.post_with("/work", &header, &poll).json()["tasks"][0].clone()
}

#[test]
fn runs_of_earlier_versions_keep_their_code_versions() {
    for store in STORES {
        let home = unpack(store);
        let node = serve(&home, &[]);
        let runs = |filter: &str| node.get(&format!("/runs?{filter}")).json();
        for filter in ["code_version=v1", "code_version=v2"] {
            assert_eq!(runs(filter).as_array().unwrap().len(), 2, "{store}");
        }
        let rehearsal = runs("label=eval=run")[0]["run_id"].take();
        let report = node.get(&format!("/evals/{}", rehearsal.as_str().unwrap()));
        assert!(report.text().contains("would_be_held"), "{}", report.text());

        let held = runs("waiting_for=diverged")[0].take();
        assert_eq!(held["code_version"], "v1", "{store}");
        assert_eq!(poll(&node, "other", "v2", "1s"), Value::Null, "{store}");
        let task = poll(&node, "new", "v1", "60s");
        assert_eq!(task["run_id"], held["run_id"], "{store}");
        let end = json!({ "end": { "output": 100 } });
        assert_eq!(send(&node, &task, 1, end)["reason"], "ended", "{store}");
        node.kill();
        assert_sound(&home, store);
    }
}

//! Runs whose senders have warned that their input arrives changed, or have named the classes of a signal.
//! `tests/stores/make-changed` writes them.

use serde_json::json;

use super::archive::{assert_sound, serve, unpack};

#[test]
fn a_stored_run_keeps_the_warning_of_its_sender() {
    let home = unpack("changed");
    let node = serve(&home, &[]);
    let runs = node.get("/runs?warnings=true").json();
    let warning = json!({ "kind": "changed_value", "step": "a", "message": "no zone", "count": 1 });
    assert_eq!(runs.as_array().unwrap().len(), 2);
    for run in runs.as_array().unwrap() {
        assert_eq!(run["warnings"], json!([warning]));
    }
    let runs = node.get("/runs?label=kept=signal").json();
    assert_eq!(runs.as_array().unwrap().len(), 2);
    for run in runs.as_array().unwrap() {
        let id = run["run_id"].as_str().unwrap();
        node.post(&format!("/runs/{id}/signals/go"), &json!({}));
        let run = node.get(&format!("/runs/{id}?wait=20s")).json();
        assert_eq!(run["status"], "completed");
    }
    node.kill();
    assert_sound(&home, "changed");
}

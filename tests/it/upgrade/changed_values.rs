//! Runs whose senders have warned that their input arrives changed. `tests/stores/make-changed` writes them.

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
    node.kill();
    assert_sound(&home, "changed");
}

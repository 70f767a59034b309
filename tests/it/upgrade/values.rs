//! Values that an earlier version has left in its journal, without a file. `tests/stores/make-values` writes them.

use serde_json::json;

use super::archive::{assert_sound, serve, unpack};

/// The archives in `tests/stores`, oldest first.
const STORES: [&str; 1] = ["values"];

#[test]
fn values_in_the_journal_of_an_earlier_version_are_read() {
    for store in STORES {
        let home = unpack(store);
        assert_sound(&home, store);
        let node = serve(&home, &[]);
        let runs = node.get("/runs").json();
        let id = runs[0]["run_id"].as_str().unwrap();
        let sent = node.post(&format!("/runs/{id}/signals/go"), &json!({}));
        assert_eq!(sent.status, 202, "{store}: {}", sent.text());
        node.follow(id, "").frames();
        let result = node.get(&format!("/runs/{id}/result")).json();
        assert!(result == "x".repeat(20_000), "{store}");
        node.kill();
        assert_sound(&home, store);
    }
}

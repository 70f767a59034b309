//! The negative control of the check that every test makes of its node's log.

use std::panic::{AssertUnwindSafe, catch_unwind};

use serde_json::json;

use crate::program::Home;
use crate::program::serving::Serving;

#[test]
fn a_panic_in_the_log_fails_the_test_that_started_the_node() {
    for format in ["json", "pretty"] {
        let home = Home::new();
        let node = Serving::with(&home, &[("CRANE__LOG__FORMAT", format)]);
        let step = json!({
            "id": "a", "tool": "fail", "input": { "kind": "panic" }, "retry": { "max_attempts": 1 },
        });
        let run = node.post("/runs?wait=60s", &json!({ "plan": { "steps": [step] } }));
        assert_eq!(run.json()["status"], "failed");
        // The same line, as if the panic had been anywhere else.
        home.file(
            "log",
            node.said().replace("tools/src/fail.rs", "src/api.rs"),
        );
        assert!(catch_unwind(AssertUnwindSafe(|| drop(node))).is_err());
        assert!(catch_unwind(AssertUnwindSafe(|| drop(home))).is_err());
    }
}

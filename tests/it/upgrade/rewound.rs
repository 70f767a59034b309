//! A store that an earlier version has marked as rewound. `tests/stores/make-rewound` writes it.

use serde_json::json;

use super::archive::{assert_sound, serve, unpack};
use crate::program::process::eventually;

#[test]
fn rewound_runs_of_earlier_versions_ask_before_they_pay() {
    let home = unpack("rewound");
    let node = serve(&home, &[]);
    let count = |path: &str| node.get(path).json().as_array().unwrap().len();
    assert_eq!(node.get("/rewind").json()["shown"]["extent"], "certain");
    // One of the three runs was cleared, and one asks already.
    assert_eq!(count("/rewind/runs"), 2);
    assert_eq!(count("/waits?kind=outcome"), 1);
    for run in node.get("/runs").json().as_array().unwrap() {
        let id = run["run_id"].as_str().unwrap();
        node.post(&format!("/runs/{id}/signals/go"), &json!({}));
    }
    eventually("all runs ask", || count("/waits?kind=outcome") == 3);
    node.kill();
    assert_sound(&home, "rewound");
}

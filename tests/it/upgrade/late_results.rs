//! Late results that an earlier version has stored. `tests/stores/make-late-results` writes them.

use super::archive::{assert_sound, serve, unpack};

#[test]
fn runs_of_earlier_versions_keep_their_late_results() {
    let home = unpack("late-results");
    let node = serve(&home, &[]);
    let runs = node.get("/runs").json();
    let outputs = [0, 1].map(|place| &runs[place]["late_results"][0]["output"]);
    assert_eq!(outputs, ["KILL", "TERM"]);
    node.kill();
    assert_sound(&home, "late-results");
}

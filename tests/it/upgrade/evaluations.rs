//! Scores, figures, replays and evaluations that an earlier version has stored. `tests/stores/make-evaluations` writes them.

use serde_json::{Value, json};

use super::archive::{assert_sound, serve, unpack};

/// The archives in `tests/stores`, oldest first.
const STORES: [&str; 1] = ["evaluations"];

#[test]
fn scores_and_evaluations_of_earlier_versions_can_be_read() {
    for store in STORES {
        let home = unpack(store);
        let node = serve(&home, &[]);
        let scored = node.get("/runs?view=summary&score=helpful%3C0.5").json();
        assert_eq!(scored[0]["scores"]["helpful"]["comment"], "too little");
        assert_eq!(scored[0]["preview"]["input"], "text: milk");
        let figures = node.get("/stats?label=kind=kept&by=plan").json()["selection"].take();
        let group = &figures["groups"][0];
        assert_eq!(
            json!([
                group["key"],
                group["runs"],
                group["scores"]["helpful"]["mean"]
            ]),
            json!(["note", 1, 0.25])
        );

        let compare = |evaluation: &Value| {
            let replay = evaluation["result"]["cases"][0]["replay"].as_str().unwrap();
            node.get(&format!("/runs/{replay}/comparison")).json()
        };
        let evaluations = node.get("/runs?label=eval=run").json();
        let (diverged, approximate) = (compare(&evaluations[0]), compare(&evaluations[1]));
        assert_eq!(diverged["miss"]["nearest"]["input"]["text"], "milk");
        assert_eq!(approximate["outcome"], "approximate");
        node.kill();
        assert_sound(&home, store);
    }
}

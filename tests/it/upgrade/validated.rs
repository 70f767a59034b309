//! Questions about validated inputs that an earlier version has stored. `tests/stores/make-validated` writes them.

use serde_json::json;

use super::archive::{assert_sound, serve, unpack};

#[test]
fn calls_of_earlier_versions_run_with_the_validated_values_that_are_approved() {
    let home = unpack("validated");
    let node = serve(&home, &[]);
    let (waits, validated) = (node.get("/waits").json(), json!({ "cents": 40_000 }));
    for wait in [&waits[0], &waits[1]] {
        assert_eq!(wait["call"]["arguments"], validated);
        let run = wait["run_id"].as_str().unwrap();
        node.post(&format!("/runs/{run}/steps/paid/approve"), &json!({}));
        let poll = json!({ "tools": ["pay"], "wait": "60s" });
        let task = node.post("/work", &poll).json()["tasks"][0].take();
        assert_eq!(task["input"], json!({ "cents": 400 }));
        let path = format!("/work/{}/validated", task["task"].as_str().unwrap());
        let answer = node.post(&path, &json!({ "input": validated })).json();
        assert_eq!(answer, json!({ "run": true }));
        node.post("/work", &json!({ "results": [{ "task": task["task"] }] }));
    }
    node.kill();
    assert_sound(&home, "validated");
}

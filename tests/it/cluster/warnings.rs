//! Warnings, recorded changes and passed signals are read back from the store of a cluster.

use super::*;

/// Ends a workflow that has all three, and finds it by its warnings on every node.
pub(super) fn every_node_finds_a_run_with_warnings(nodes: &[Node]) {
    let node = &nodes[0].serving;
    let (json, declaration) = ("content-type: application/json\r\n", br#"{"workflow": {}}"#);
    let declared = node.ask("PUT", &format!("{BASE}/tools/warned"), json, declaration);
    assert_eq!(declared.status, 200, "{}", declared.text());
    let id = node.submit(&json!({ "workflow": "warned" }));
    node.post(&format!("/runs/{id}/signals/paid"), &json!("12 EUR"));
    let poll = json!({ "session": "s", "tools": ["warned"], "workflow_slots": 1, "wait": "60s" });
    let task = node.post("/work", &poll).json()["tasks"][0]["task"].take();
    let wait = json!({ "id": "w", "wait": { "signal": "paid", "schema": { "type": "integer" } } });
    let result = json!({ "id": "a", "attempt": 1, "changes": [{ "path": "cart", "items": [1] }] });
    let warning = json!({ "kind": "misuse", "message": "m" });
    for entry in [
        json!({ "task": task, "n": 1, "calls": [wait, { "id": "a", "step": "pack" }] }),
        json!({ "task": task, "n": 2, "results": [result], "warnings": [warning], "end": {} }),
    ] {
        node.post(
            "/work/calls",
            &json!({ "session": "s", "entries": [entry] }),
        );
    }
    for node in nodes.iter().map(|node| &node.serving) {
        let listed = || node.get("/runs?warnings=true&status=completed").json();
        eventually("the run is listed", || listed()[0]["run_id"] == id);
        let runs = listed();
        let kinds = [0, 1].map(|number| &runs[0]["warnings"][number]["kind"]);
        assert_eq!(
            (kinds, &runs[1]),
            ([&json!("unfit_signal"), &json!("misuse")], &Value::Null)
        );
        let step = node.get(&format!("/runs/{id}/steps/warned.pack.1")).json();
        assert!(step.to_string().contains(r#"["cart"]"#), "{step}");
    }
}

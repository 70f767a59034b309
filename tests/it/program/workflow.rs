//! The test as the worker of a workflow: it takes the function's task, and sends the entries that an SDK would.

use serde_json::{Value, json};

use super::serving::Serving;

/// One attempt of the function of the workflow `order`.
pub(crate) struct Function<'a> {
    node: &'a Serving,
    task: Value,
    entries: u32,
}

impl<'a> Function<'a> {
    /// Declares the workflow, which has the parameter `card`.
    pub(crate) fn declare(node: &Serving) {
        let schema = json!({"type": "object", "properties": {"card": {"type": "string"}}});
        let body = json!({"input_schema": schema, "workflow": {}}).to_string();
        let json = "content-type: application/json\r\n";
        let declared = node.ask("PUT", "/api/v1/tools/order", json, body.as_bytes());
        assert!(declared.status < 300, "{}", declared.text());
    }

    /// Waits for the next attempt.
    pub(crate) fn take(node: &'a Serving) -> Self {
        Self::take_with(node, "")
    }

    /// Waits for the next attempt, and takes it as a worker of this code version.
    pub(crate) fn take_as(node: &'a Serving, version: &str) -> Self {
        Self::take_with(node, &format!("x-crane-code-version: {version}\r\n"))
    }

    fn take_with(node: &'a Serving, headers: &str) -> Self {
        let poll = json!({
            "session": "s", "tools": ["order"], "slots": 0, "workflow_slots": 1, "holding": [], "wait": "30s",
        });
        let response = node.post_with("/work", headers, &poll).json();
        let task = response["tasks"][0]["task"].clone();
        assert!(task.is_string(), "{response}");
        Self {
            node,
            task,
            entries: 0,
        }
    }

    /// Sends an entry with these members, and returns its answer.
    pub(crate) fn send(&mut self, mut entry: Value) -> Value {
        self.entries += 1;
        (entry["task"], entry["n"]) = (self.task.clone(), json!(self.entries));
        let body = json!({"session": "s", "entries": [entry]});
        let response = self.node.post("/work/calls", &body);
        assert_eq!(response.status, 200, "{}", response.text());
        response.json()["entries"][0].take()
    }

    /// Leaves the worker until the signal with this name comes.
    pub(crate) fn wait_for(mut self, signal: &str) {
        let after = self.send(json!({}))["after"].take();
        let wait = json!({"id": signal, "wait": {"signal": signal}});
        self.send(json!({"after": after, "calls": [wait], "suspend": true}));
    }

    /// Makes a call that changes `history`, and ends with a warning that was seen twice.
    pub(crate) fn warn(node: &'a Serving, message: &str) {
        let mut function = Self::take(node);
        function.send(json!({"calls": [{"id": "a", "step": "note"}]}));
        let changes = json!([{"path": "history", "items": ["private"]}]);
        function.send(json!({
            "warnings": [{"kind": "changed_value", "message": message, "step": "order.note.1", "count": 2}],
            "results": [{"id": "a", "attempt": 1, "changes": changes}],
            "end": {"output": 1},
        }));
    }

    /// Charges 4,200 cents to `card`. In the next attempt it charges 4,300 instead, so that the run is held.
    pub(crate) fn diverge(node: &'a Serving, card: &str) {
        let charge = |id: &str, cents: u32| json!({"id": id, "step": "charge", "input": {"card": card, "cents": cents}});
        let mut first = Self::take(node);
        first.send(json!({"calls": [charge("a", 4200)]}));
        first.send(
            json!({"results": [{"id": "a", "attempt": 1, "output": "paid"}], "suspend": true}),
        );
        let changed = json!({"unreached": ["a"], "calls": [charge("b", 4300)]});
        assert_eq!(Self::take(node).send(changed)["reason"], "diverged");
    }
}

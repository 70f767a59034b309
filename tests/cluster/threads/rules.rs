//! What must hold for a thread whose state is an append-only list of its messages.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// A message that was acknowledged.
pub(super) struct Message {
    pub(super) mark: String,
    pub(super) run: String,
    /// `None` if it was delayed, and so has no place in its sender's order.
    pub(super) sender: Option<usize>,
}

/// What the clients of a thread have seen.
#[derive(Default)]
pub(super) struct Record {
    /// The messages of the thread. The messages of one sender are in the order in which it sent them.
    pub(super) messages: Vec<Message>,
    /// The length of the longest state that anybody has read, or has seen a turn end with.
    pub(super) known: usize,
    /// The longest state that was read.
    state: Vec<Value>,
    wrong: Vec<String>,
}

impl Record {
    /// Notes the result of a turn, or null.
    pub(super) fn see_end(&mut self, result: &Value) {
        let (from, added) = change(result);
        self.known = self.known.max(from + added.len());
    }

    /// Notes a read. `known` is from before it began.
    pub(super) fn read(&mut self, known: usize, state: &Value) {
        let state = list(state);
        if state.len() < known || state.iter().zip(&self.state).any(|(new, old)| new != old) {
            let (new, old) = (json!(state), json!(self.state));
            self.wrong.push(format!(
                "a read went back in time: {new} after {old}, with {known} known"
            ));
        }
        self.known = self.known.max(state.len());
        if state.len() > self.state.len() {
            self.state = state.to_vec();
        }
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The length of the state that a turn has got, and what it has added.
fn change(result: &Value) -> (usize, &[Value]) {
    let from = usize::try_from(result["from"].as_u64().unwrap_or(0)).unwrap();
    (from, list(&result["added"]))
}

/// What is wrong with a thread that is at rest after a completed turn. `runs` are all its runs.
pub(super) fn faults(record: &Record, runs: &[&Value]) -> Vec<String> {
    let mut wrong = record.wrong.clone();
    let by_id = BTreeMap::from_iter(runs.iter().map(|run| (run["run_id"].as_str(), *run)));
    let mut changes = BTreeMap::new();
    for run in by_id.values() {
        let (id, status) = (&run["run_id"], run["status"].as_str());
        if !matches!(status, Some("completed" | "failed" | "cancelled")) {
            wrong.push(format!("{id} has not ended: {run}"));
        } else if run["joined"].is_string() {
            let turn = by_id.get(&run["joined"].as_str());
            if turn.is_none_or(|turn| {
                turn["status"] != run["status"] || turn["result"] != run["result"]
            }) {
                wrong.push(format!("{id} has not ended as its turn: {run}, {turn:?}"));
            }
        } else if status == Some("completed") {
            let (from, added) = change(&run["result"]);
            if let Some(other) = changes.insert(from, added) {
                wrong.push(format!(
                    "{id} has got the same state as the turn of {other:?}"
                ));
            }
        }
    }
    let reached = Vec::from_iter(changes.into_values().flatten().cloned());
    if reached != record.state {
        let (reached, state) = (json!(reached), json!(record.state));
        wrong.push(format!(
            "the turns have added {reached}, and the state is {state}"
        ));
    }
    let mut latest = BTreeMap::new();
    for Message { mark, run, sender } in &record.messages {
        let places = Vec::from_iter((0..reached.len()).filter(|at| reached[*at] == *mark));
        let [place] = places[..] else {
            wrong.push(format!("{mark} ({run}) has reached {} turns", places.len()));
            continue;
        };
        if sender.is_some() && latest.insert(sender, place) > Some(place) {
            wrong.push(format!("{mark} ({run}) has passed an earlier message"));
        }
    }
    if by_id.len() != record.messages.len() {
        let sent = record.messages.len();
        wrong.push(format!("{sent} messages have {} runs", by_id.len()));
    }
    wrong
}

#[test]
fn finds_each_fault_of_a_thread() {
    let found = |turns: [(usize, &[&str]); 2], reads: &[&[&str]]| {
        let mut record = Record::default();
        for mark in ["a", "b"].map(str::to_owned) {
            let (run, sender) = (mark.clone(), Some(0));
            record.messages.push(Message { mark, run, sender });
        }
        for state in reads {
            record.read(record.known, &json!(state));
        }
        let runs = Vec::from_iter(turns.iter().zip(["a", "b"]).map(|((from, added), id)| {
            json!({ "run_id": id, "status": "completed", "result": { "from": from, "added": added } })
        }));
        faults(&record, &Vec::from_iter(&runs)).join("\n")
    };
    let sound: [(usize, &[&str]); 2] = [(0, &["a"]), (1, &["b"])];
    assert_eq!(found(sound, &[&["a"], &["a", "b"]]), "");
    assert!(found(sound, &[&["a", "b"], &["a"]]).contains("back in time"));
    assert!(found(sound, &[&["a"]]).contains("the state is"));
    assert!(found([(0, &["a"]), (0, &["b"])], &[&["b"]]).contains("the same state"));
    assert!(found([(0, &["a"]), (1, &[])], &[&["a"]]).contains("reached 0 turns"));
    assert!(
        found([(0, &["a"]), (1, &["a", "b"])], &[&["a", "a", "b"]]).contains("reached 2 turns")
    );
    assert!(found([(1, &["a"]), (0, &["b"])], &[&["b", "a"]]).contains("has passed"));
}

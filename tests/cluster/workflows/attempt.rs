//! The entries by which one attempt of a function makes its calls (sdks/workflow-protocol.md).

use std::collections::{HashMap, HashSet};
use std::mem;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::{Value, json};

use super::worker::{PAUSE, Worker};

/// Its methods return `None` once it has ended, is suspended or released, or no longer counts.
pub(crate) struct Attempt<'a> {
    worker: &'a Worker,
    pub(crate) task: &'a Value,
    has_news: &'a AtomicBool,
    entries: u64,
    after: Value,
    /// By id: the output of a call that has ended, or the kind of its error.
    ends: HashMap<String, Value>,
    /// The calls that need not be sent.
    in_progress: HashSet<String>,
    /// Of local steps, for the next entry.
    results: Vec<Value>,
}

impl<'a> Attempt<'a> {
    /// Reads the record, if the task has one.
    pub(super) fn begin(
        worker: &'a Worker,
        task: &'a Value,
        has_news: &'a AtomicBool,
    ) -> Option<Self> {
        let mut attempt = Self {
            worker,
            task,
            has_news,
            entries: 0,
            after: json!(0),
            ends: HashMap::new(),
            in_progress: HashSet::new(),
            results: Vec::new(),
        };
        if task["workflow"]["recorded"] == true {
            attempt.send(json!({}))?;
        }
        Some(attempt)
    }

    /// Makes calls side by side, and returns their ends.
    pub(crate) fn calls(&mut self, calls: &[Value]) -> Option<Vec<Value>> {
        loop {
            let open = calls
                .iter()
                .filter(|call| !self.ends.contains_key(&id(call)));
            let open = Vec::from_iter(open);
            if open.is_empty() {
                return Some(Vec::from_iter(
                    calls.iter().map(|call| self.ends[&id(call)].clone()),
                ));
            }
            let is_waiting = open.iter().all(|call| call["wait"].is_object());
            let new = open
                .into_iter()
                .filter(|call| self.in_progress.insert(id(call)));
            let new = Vec::from_iter(new);
            // Only news ends this wait, so news that a takeover loses leaves a run that never ends.
            while new.is_empty()
                && self.results.is_empty()
                && !is_waiting
                && !self.has_news.swap(false, Ordering::Relaxed)
            {
                (!self.worker.shared.is_gone()).then(|| thread::sleep(PAUSE))?;
            }
            self.send(json!({ "calls": new, "suspend": is_waiting }))?;
        }
    }

    /// Sends an entry, reads the record to its end, and runs the steps that are to start.
    pub(crate) fn send(&mut self, mut entry: Value) -> Option<()> {
        self.entries += 1;
        let results = mem::take(&mut self.results);
        entry["task"] = self.task["task"].clone();
        (entry["n"], entry["after"]) = (json!(self.entries), self.after.clone());
        entry["results"] = json!(results);
        let answer = self.exchange(&entry)?;
        self.after = answer["after"].clone();
        let list = |name: &str| answer[name].as_array().into_iter().flatten();
        for item in list("record") {
            let end = if item["same"] == true {
                &results.iter().find(|sent| sent["id"] == item["id"])?["output"]
            } else {
                item.pointer("/error/kind").unwrap_or(&item["output"])
            };
            if item["seq"].is_number() {
                self.ends.insert(id(item), end.clone());
            } else if item["again"] == true {
                self.in_progress.remove(&id(item));
            } else {
                self.in_progress.insert(id(item));
            }
        }
        for ready in list("ready") {
            self.in_progress.remove(ready.as_str()?);
        }
        for start in list("start") {
            self.execute(start)?;
        }
        if answer["more"] == true {
            self.send(json!({}))?;
        }
        Some(())
    }

    fn exchange(&self, entry: &Value) -> Option<Value> {
        let request = json!({ "session": self.worker.name, "entries": [entry] });
        loop {
            let answer = self.worker.ask("POST", "work/calls", &request)?["entries"][0].take();
            match (answer["status"].as_str()?, answer["reason"].as_str()) {
                ("ok", _) => return Some(answer),
                ("later", _) => thread::sleep(PAUSE),
                ("over", Some("ended" | "suspended" | "stale" | "run_cancelled")) => return None,
                _ => {
                    self.worker.shared.wrong(format!("{entry} got {answer}"));
                    return None;
                }
            }
        }
    }

    /// Runs a local step. Some first attempts are released in the middle of one, as by a worker that stops.
    fn execute(&mut self, start: &Value) -> Option<()> {
        let number = {
            let mut executions = self.worker.executions.lock().unwrap();
            executions.push(start["key"].as_str()?.to_owned());
            executions.len() - 1
        };
        let is_first = self.task["workflow"]["recorded"] != true;
        if is_first && self.task["input"]["releases"] == true && id(start).starts_with("mail") {
            let release = json!({ "session": self.worker.name, "release": [self.task["task"]] });
            self.worker.ask("POST", "work", &release);
            return None;
        }
        self.in_progress.insert(id(start));
        self.results
            .push(json!({ "id": start["id"], "attempt": start["attempt"], "output": number }));
        Some(())
    }
}

fn id(call: &Value) -> String {
    call["id"].as_str().unwrap().to_owned()
}

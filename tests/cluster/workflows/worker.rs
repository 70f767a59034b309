//! A worker without an SDK: it polls any node for the tasks of one workflow, and gives each a thread.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use super::attempt::Attempt;
use crate::clients::Shared;
use crate::wire;

/// Pause before the next try.
pub(super) const PAUSE: Duration = Duration::from_millis(50);
/// Polls in a row that go to one node.
const STAY: usize = 10;

/// The function of a workflow.
type Function = fn(&mut Attempt<'_>) -> Option<()>;

pub(crate) struct Worker {
    /// Of its workflow, and of its session.
    pub(super) name: &'static str,
    function: Function,
    pub(super) shared: Arc<Shared>,
    /// The key of each execution of a local step.
    pub(super) executions: Mutex<Vec<String>>,
    /// The tasks in progress, and whether each has news or was stopped.
    held: Mutex<HashMap<String, Arc<AtomicBool>>>,
    /// Requests go to all nodes in turn, so that most of them are forwarded.
    requests: AtomicUsize,
    /// Polls stay with a node for a while, so that it relays them.
    polls: AtomicUsize,
}

impl Worker {
    /// Declares the workflow, and serves it for as long as there are clients.
    pub(crate) fn start(
        shared: Arc<Shared>,
        name: &'static str,
        settings: &Value,
        function: Function,
    ) -> Arc<Self> {
        let worker = Arc::new(Self {
            name,
            function,
            shared,
            executions: Mutex::default(),
            held: Mutex::default(),
            requests: AtomicUsize::new(0),
            polls: AtomicUsize::new(0),
        });
        // The lease outlasts a request to a node that is paused.
        let declaration = json!({ "workflow": settings, "lease": "20s" });
        let declared = worker.ask("PUT", &format!("tools/{name}"), &declaration);
        assert!(declared.is_some());
        let polling = worker.clone();
        thread::spawn(move || while polling.poll().is_some() {});
        worker
    }

    /// Repeats a request until a node answers it; `None` if it is refused, or the test is over.
    pub(super) fn ask(&self, method: &str, path: &str, body: &Value) -> Option<Value> {
        let nodes = &self.shared.nodes;
        let (count, stay) = match path {
            "work" => (&self.polls, STAY),
            _ => (&self.requests, 1),
        };
        let (path, body) = (format!("/api/v1/{path}"), body.to_string());
        while !self.shared.is_gone() {
            let node = nodes[count.fetch_add(1, Ordering::Relaxed) / stay % nodes.len()];
            match wire::ask(node, method, &path, &[], &body) {
                Ok(answer) if answer.status < 300 => return Some(answer.json()),
                Ok(answer) if answer.status < 500 => {
                    self.shared.wrong(format!("{path} {body}: {answer:?}"));
                    return None;
                }
                Ok(_) | Err(_) => {
                    count.fetch_add(stay - 1, Ordering::Relaxed);
                    thread::sleep(PAUSE);
                }
            }
        }
        None
    }

    fn poll(self: &Arc<Self>) -> Option<()> {
        let holding = Vec::from_iter(self.held.lock().unwrap().keys().cloned());
        let poll = json!({
            "session": self.name, "tools": [self.name], "slots": 0, "workflow_slots": 100, "wait": "1s", "holding": holding,
        });
        let response = self.ask("POST", "work", &poll)?;
        let list = |name: &str| response[name].as_array().into_iter().flatten();
        let mut held = self.held.lock().unwrap();
        // A stopped function learns the reason from its next entry.
        for task in list("news").chain(list("stop").map(|notice| &notice["task"])) {
            if let Some(has_news) = held.get(task.as_str()?) {
                has_news.store(true, Ordering::Relaxed);
            }
        }
        for task in list("tasks").cloned() {
            let (name, has_news) = (task["task"].as_str()?.to_owned(), Arc::default());
            if held.insert(name.clone(), Arc::clone(&has_news)).is_some() {
                self.shared.wrong(format!("{task} is held and given again"));
            }
            let worker = self.clone();
            thread::spawn(move || {
                if let Some(mut attempt) = Attempt::begin(&worker, &task, &has_news) {
                    (worker.function)(&mut attempt);
                }
                worker.held.lock().unwrap().remove(&name);
            });
        }
        Some(())
    }
}

//! Runs of a workflow beside the load of a soak, and what must hold for their calls.

pub(crate) mod attempt;
mod function;
pub(crate) mod worker;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::{Value, json};

use self::function::{CALLS, NAME, UNKNOWN};
use self::worker::Worker;
use crate::clients::{EndOfClients, Shared, Submitter};
use crate::load::{Load, Observed};
use crate::system::Random;

/// The number of the client, behind those of the families.
const CLIENT: usize = 300;
const PATIENCE: Duration = Duration::from_secs(120);

/// A client that starts the workflow again and again, and the worker that serves it.
pub(crate) struct Workflows {
    clients: EndOfClients,
    submitter: Option<JoinHandle<()>>,
    worker: Arc<Worker>,
}

impl Workflows {
    pub(crate) fn start(load: &Load) -> Self {
        let shared = Arc::new(Shared::of(load.shared.nodes.clone()));
        let clients = EndOfClients(shared.clone());
        let worker = Worker::start(shared.clone(), NAME, &json!({}), function::run);
        let url = load.effects.url(60);
        let submitter = Submitter {
            shared,
            number: CLIENT,
            random: Random::from_env(),
            message: Box::new(move |number, name| {
                let input = json!({ "url": url, "releases": number % 3 == 0 });
                json!({ "workflow": NAME, "input": input, "labels": { "name": name } })
            }),
            every: Duration::from_secs(1),
            wait: None,
            to_follow: mpsc::channel().0,
            patience: PATIENCE,
        };
        Self {
            clients,
            submitter: Some(thread::spawn(move || submitter.work())),
            worker,
        }
    }

    /// Starts no more runs. The worker serves until this is dropped.
    pub(crate) fn stop(&mut self) {
        self.clients.0.stop.store(true, Ordering::Relaxed);
        self.submitter.take().unwrap().join().unwrap();
    }

    /// Adds what is wrong to `seen`, and leaves the runs' ends and their `http` calls to the checker.
    pub(crate) fn check(self, seen: &mut Observed) {
        let runs = self.clients.0.info.lock().unwrap().clone();
        let executions = self.worker.executions.lock().unwrap().clone();
        assert!(!runs.is_empty());
        for (id, events) in &seen.events {
            if runs.values().any(|run| run == id) {
                let found = faults(id, events, &executions);
                seen.unexpected
                    .extend(found.iter().map(|fault| format!("workflow {id}: {fault}")));
            }
        }
        println!("{} workflows, {} local steps", runs.len(), executions.len());
        seen.info.extend(runs);
        seen.unexpected
            .append(&mut self.clients.0.unexpected.lock().unwrap());
    }
}

/// `executions` has the key of each execution of a local step, whose output is its position there.
fn faults(id: &str, events: &[Value], executions: &[String]) -> Vec<String> {
    let mut ends: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    let mut result = &Value::Null;
    for event in events {
        let step = event["step"].as_str().unwrap_or_default();
        let end = match event["type"].as_str() {
            Some("step_completed") => Some(event["data"]["output"].clone()),
            Some("step_failed") => Some(event["data"]["error"]["kind"].clone()),
            Some("run_completed") => {
                result = &event["data"]["result"];
                None
            }
            _ => None,
        };
        if let Some(call) = step.strip_prefix(&format!("{NAME}.")) {
            ends.entry(call).or_default().extend(end);
        }
    }
    let mut wrong = Vec::new();
    for (position, call) in CALLS.into_iter().enumerate() {
        let ends = ends.remove(call).unwrap_or_default();
        let [end] = &ends[..] else {
            wrong.push(format!("{call} has the ends {ends:?}"));
            continue;
        };
        if *end != result[position] {
            wrong.push(format!("the function did not get {end} from {call}"));
        }
        let key = format!("{id}/{NAME}.{call}/1");
        let made = Vec::from_iter((0..executions.len()).filter(|at| executions[*at] == key));
        if *end != UNKNOWN && made.last().is_some_and(|last| *end != *last) {
            wrong.push(format!("{call} ran again after it had ended"));
        }
        if call.starts_with("charge") && made.len() > 1 {
            wrong.push(format!("{call} is at most once, and ran again"));
        }
    }
    wrong.extend(ends.keys().map(|call| format!("{call} was added")));
    wrong
}

#[test]
fn finds_each_fault_of_a_workflow() {
    let completed = |call: &str, output: &Value| json!({ "type": "step_completed", "step": format!("{NAME}.{call}"), "data": { "output": output } });
    let outputs = [json!(0), json!("page"), json!(2), json!(null), json!(3)];
    let mut events = Vec::from_iter(
        CALLS
            .iter()
            .zip(&outputs)
            .map(|(call, output)| completed(call, output)),
    );
    events.push(json!({ "type": "run_completed", "data": { "result": outputs } }));
    let count = |events: &[Value], calls: &[&str]| {
        let keys = Vec::from_iter(calls.iter().map(|call| format!("r/{NAME}.{call}/1")));
        faults("r", events, &keys).len()
    };
    let sound = ["charge.1", "mail.1", "mail.1", "mail.2"];
    assert_eq!(count(&events, &sound), 0);
    assert_eq!(count(&events, &[&sound[..], &["mail.1"]].concat()), 1);
    assert_eq!(count(&events, &[&sound[..], &["charge.1"]].concat()), 2);
    assert_eq!(count(&events[1..], &sound), 1);
    assert_eq!(count(&events[..CALLS.len()], &sound), 4);
    for call in ["charge.1", "charge.2"] {
        let more = [&events[..], &[completed(call, &json!(0))]].concat();
        assert_eq!(count(&more, &sound), 1);
    }
}

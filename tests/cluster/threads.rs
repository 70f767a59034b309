//! Threads beside the load of a soak. Their state is the list of all messages that have reached a completed turn.

mod rules;
mod sender;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use self::rules::Record;
use self::sender::{Chat, Sender};
use crate::clients::{EndOfClients, Shared};
use crate::fleet::{Fleet, Shape};
use crate::load::{self, Observed};
use crate::node::Node;
use crate::system::{self, Random};
use crate::workflows::attempt::Attempt;
use crate::workflows::worker::Worker;

const NAME: &str = "chat";
const KEYS: [&str; 2] = ["left", "right"];
/// Of each thread.
const SENDERS: usize = 2;
/// Between two messages of a sender.
const EVERY: Duration = Duration::from_millis(600);
/// The variable with which a node writes the rows of a thread without expecting what it has read.
const UNCONDITIONAL: &str = "CRANE_TEST_UNCONDITIONAL";

/// The senders of some threads, and the worker that serves their turns.
pub(crate) struct Threads {
    clients: EndOfClients,
    chats: [Arc<Chat>; KEYS.len()],
    senders: Vec<JoinHandle<Sender>>,
}

impl Threads {
    pub(crate) fn start(fleet: &Fleet, random: &mut Random) -> Self {
        Self::start_with(fleet, random, EVERY)
    }

    fn start_with(fleet: &Fleet, random: &mut Random, every: Duration) -> Self {
        let shared = Arc::new(Shared::of(fleet.nodes.iter().map(Node::api).collect()));
        let clients = EndOfClients(shared.clone());
        let settings = json!({ "thread": { "key": "${input.chat}" } });
        Worker::start(shared.clone(), NAME, &settings, turn);
        let chats = KEYS.map(|key| Arc::new(Chat::new(key)));
        let senders = (0..SENDERS * KEYS.len()).map(|number| {
            let chat = chats[number % KEYS.len()].clone();
            let sender = Sender::new(shared.clone(), chat, number, random.fork());
            thread::spawn(move || sender.work(every))
        });
        Self {
            senders: senders.collect(),
            clients,
            chats,
        }
    }

    /// Sends no more random messages. The worker serves until this is dropped.
    pub(crate) fn stop(&self) {
        self.clients.0.stop.store(true, Ordering::Relaxed);
    }

    /// Gives each thread a last message, whose turn gets all that were interrupted.
    pub(crate) fn finish(&mut self) {
        let begun = Instant::now();
        for mut sender in self.silence().into_iter().take(KEYS.len()) {
            sender.finish();
        }
        println!("the threads are at rest after {:.1?}", begun.elapsed());
    }

    fn silence(&mut self) -> Vec<Sender> {
        self.stop();
        let senders = self.senders.drain(..);
        senders.map(|sender| sender.join().unwrap()).collect()
    }

    /// Takes the turns out of `seen`, since they may fail or be cancelled, and adds what is wrong.
    pub(crate) fn check(self, seen: &mut Observed) {
        let is_turn = |run: &mut Value| run["thread"]["name"] == NAME;
        let runs = Vec::from_iter(seen.listed.extract_if(.., is_turn));
        let count = |holds: fn(&Value) -> bool| runs.iter().filter(|run| holds(run)).count();
        println!(
            "{} messages to threads: {} joined, {} failed, {} cancelled",
            runs.len(),
            count(|run| run["joined"].is_string()),
            count(|run| run["status"] == "failed"),
            count(|run| run["status"] == "cancelled"),
        );
        assert!(!runs.is_empty());
        seen.unexpected.extend(self.faults(&runs));
    }

    fn faults(&self, runs: &[Value]) -> Vec<String> {
        let mut wrong = self.clients.0.unexpected.lock().unwrap().clone();
        for chat in &self.chats {
            let own = runs.iter().filter(|run| run["thread"]["key"] == chat.key);
            let record: &Record = &chat.record.lock().unwrap();
            let found = rules::faults(record, &Vec::from_iter(own));
            wrong.extend(found.iter().map(|fault| format!("{}: {fault}", chat.key)));
        }
        wrong
    }
}

/// Appends all messages that it gets to the state. Its own message says what else it does.
fn turn(attempt: &mut Attempt<'_>) -> Option<()> {
    let task = attempt.task;
    let (thread, input) = (&task["workflow"]["thread"], &task["input"]);
    let marks = |messages: &Value| {
        let messages = messages.as_array().into_iter().flatten();
        Vec::from_iter(messages.map(|message| message["input"]["mark"].clone()))
    };
    let mut added = marks(&thread["interrupted"]);
    added.push(input["mark"].clone());
    for (id, call) in input["calls"].as_array()?.iter().enumerate() {
        let mut call = call.clone();
        call["id"] = json!(id.to_string());
        added.extend(marks(&attempt.calls(&[call])?[0]));
    }
    if input["fails"] == true {
        return attempt
            .send(json!({ "end": { "error": { "kind": "permanent", "message": "on purpose" } } }));
    }
    let mut state = thread["state"].as_array().cloned().unwrap_or_default();
    let output = json!({ "from": state.len(), "added": added });
    state.append(&mut added);
    attempt.send(json!({ "end": { "output": output, "state": state } }))
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long: waits for a race"]
    fn without_conditional_writes_the_checker_turns_red() {
        let _turn = system::turn();
        if !cfg!(debug_assertions) {
            panic!("the writes of a build for use are always conditional; use the dev profile");
        }
        let fleet = Fleet::start_with(Shape::replicated(), &[(UNCONDITIONAL, "1")]);
        let mut threads = Threads::start_with(&fleet, &mut Random::from_env(), Duration::ZERO);
        // Messages are still on their way, so only what no later turn can mend counts.
        let is_final =
            |fault: &String| fault.contains("the same state") || fault.contains("back in time");
        let mut found = None;
        system::until("a state is lost", 3 * system::PATIENCE, || {
            thread::sleep(Duration::from_secs(1));
            found = threads
                .faults(&load::list(&fleet))
                .into_iter()
                .find(is_final);
            found.is_some()
        });
        println!("{found:?}");
        threads.silence();
    }
}

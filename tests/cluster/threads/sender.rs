//! A client of a thread: it sends messages, cancels some, stops turns, and reads the state at any node.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::NAME;
use super::rules::{Message, Record};
use crate::clients::Shared;
use crate::system::Random;
use crate::wire::{self, Answer};

const PAUSE: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_secs(120);

/// What the senders of one thread share.
pub(super) struct Chat {
    pub(super) key: &'static str,
    pub(super) record: Mutex<Record>,
}

impl Chat {
    pub(super) fn new(key: &'static str) -> Self {
        let record = Mutex::default();
        Self { key, record }
    }
}

pub(super) struct Sender {
    shared: Arc<Shared>,
    chat: Arc<Chat>,
    number: usize,
    random: Random,
    sent: usize,
}

impl Sender {
    pub(super) fn new(shared: Arc<Shared>, chat: Arc<Chat>, number: usize, random: Random) -> Self {
        Self {
            shared,
            chat,
            number,
            random,
            sent: 0,
        }
    }

    pub(super) fn work(mut self, every: Duration) -> Self {
        while !self.shared.stop.load(Ordering::Relaxed) && self.act().is_some() {
            thread::sleep(every);
        }
        self
    }

    /// Waits until nothing is left in the thread, and then for the turn of a last message.
    pub(super) fn finish(&mut self) {
        for is_last in [true, false] {
            let begun = Instant::now();
            while let Some(thread) = self.read().filter(|thread| !is_idle(thread)) {
                if begun.elapsed() > PATIENCE {
                    return self.shared.wrong(format!("this thread is stuck: {thread}"));
                }
                thread::sleep(PAUSE);
            }
            if is_last {
                self.send(json!({ "input": { "calls": [] } }), "");
            }
        }
    }

    fn act(&mut self) -> Option<()> {
        let calls = [
            json!({ "step": "think", "input": {}, "options": { "idempotent": true } }),
            json!({ "wait": { "for": "400ms" } }),
            json!({ "wait": { "inbox": {} } }),
            json!({ "wait": { "inbox": { "within": "500ms" } } }),
            json!({ "wait": { "inbox": { "quiet": "200ms", "within": "1s", "limit": 2 } } }),
        ];
        let count = self.random.below(3);
        let calls = Vec::from_iter((0..count).map(|_| &calls[self.random.below(calls.len())]));
        let mut request =
            json!({ "input": { "calls": calls, "fails": self.random.below(8) == 0 } });
        match self.random.below(10) {
            0 => {
                request["delay"] = json!("700ms");
                self.send(request, "")?;
            }
            1 => {
                let run = self.send(request, "")?;
                // It may have ended, or have joined a turn.
                self.ask(("DELETE", &format!("runs/{run}")), &[], "", Some(409))?;
            }
            2 => {
                self.send(request, "")?;
                let path = format!("threads/{NAME}/stop?key={}", self.chat.key);
                self.ask(("POST", &path), &[], "", None)?;
            }
            3 | 4 => drop(self.send(request, "?wait=2s")?),
            _ => drop(self.send(request, "")?),
        }
        self.read().map(drop)
    }

    /// Returns the run of the message, once that is acknowledged.
    fn send(&mut self, mut request: Value, query: &str) -> Option<String> {
        self.sent += 1;
        let mark = format!("s{}-{}", self.number, self.sent);
        request["workflow"] = json!(NAME);
        (request["input"]["chat"], request["input"]["mark"]) = (json!(self.chat.key), json!(mark));
        let (path, key) = (format!("runs{query}"), format!("idempotency-key: {mark}"));
        let run = self
            .ask(("POST", &path), &[key], &request.to_string(), None)?
            .json();
        let id = run["run_id"].as_str()?.to_owned();
        let mut record = self.chat.record.lock().unwrap();
        record.see_end(&run["result"]);
        record.messages.push(Message {
            mark,
            run: id.clone(),
            sender: request["delay"].is_null().then_some(self.number),
        });
        Some(id)
    }

    fn read(&mut self) -> Option<Value> {
        let known = self.chat.record.lock().unwrap().known;
        let path = format!("threads/{NAME}?key={}", self.chat.key);
        let thread = self.ask(("GET", &path), &[], "", None)?.json();
        let mut record = self.chat.record.lock().unwrap();
        record.read(known, &thread["state"]);
        Some(thread)
    }

    /// Repeats a request at any node until it succeeds, or is refused with the `allowed` status.
    fn ask(
        &mut self,
        (method, path): (&str, &str),
        headers: &[String],
        body: &str,
        allowed: Option<u16>,
    ) -> Option<Answer> {
        let (begun, path) = (Instant::now(), format!("/api/v1/{path}"));
        let mut last = None;
        while begun.elapsed() < PATIENCE && !self.shared.is_gone() {
            let node = self.shared.nodes[self.random.below(self.shared.nodes.len())];
            last = wire::ask(node, method, &path, headers, body).ok();
            match last.as_ref().map(|answer| answer.status) {
                Some(status) if status < 300 || Some(status) == allowed => return last,
                Some(..500) => break,
                Some(_) | None => thread::sleep(PAUSE),
            }
        }
        self.shared
            .wrong(format!("{method} {path} {body}: {last:?}"));
        None
    }
}

fn is_idle(thread: &Value) -> bool {
    thread["running"].is_null() && thread["waiting"] == json!([]) && thread["delayed"] == json!([])
}

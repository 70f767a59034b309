//! A worker whose tasks last until the test lets them end.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{self, TryRecvError};

use super::*;
use crate::program::serving::request;

/// A session that serves the tool `long`.
pub(super) struct Worker {
    /// The nodes that it knows; it asks the first.
    doors: Vec<SocketAddr>,
    pub(super) holding: BTreeSet<String>,
    /// How often it has begun each step, by its key.
    pub(super) begun: BTreeMap<String, usize>,
}

impl Worker {
    pub(super) fn at(node: &Node) -> Self {
        Self {
            doors: vec![node.serving.address],
            holding: BTreeSet::new(),
            begun: BTreeMap::new(),
        }
    }

    /// Asks this node from now on; returns when that has named another one.
    pub(super) fn move_to(&mut self, node: &Node) {
        self.doors = vec![node.serving.address];
        eventually("it knows a second node", || {
            self.ask(false) && self.doors.len() > 1
        });
    }

    /// Sends one question, with the results of all tasks if it `ends` them. Returns whether it was answered.
    pub(super) fn ask(&mut self, ends: bool) -> bool {
        let ended = self.holding.iter().filter(|_| ends);
        let results: Vec<_> = ended
            .map(|task| json!({ "task": task, "output": 1 }))
            .collect();
        let question = json!({ "session": "s", "tools": ["long"], "slots": TASKS, "wait": "500ms",
            "holding": self.holding, "results": results });
        let Some(answer) = exchange(self.doors[0], &question) else {
            self.doors.rotate_left(1);
            return false;
        };
        self.holding.retain(|_| !ends);
        for task in answer["tasks"].as_array().unwrap() {
            self.holding
                .insert(task["task"].as_str().unwrap().to_owned());
            *self.begun.entry(task["key"].to_string()).or_default() += 1;
        }
        for url in answer["nodes"].as_array().unwrap() {
            let door = url
                .as_str()
                .unwrap()
                .strip_prefix("http://")
                .unwrap()
                .parse()
                .unwrap();
            if !self.doors.contains(&door) {
                self.doors.push(door);
            }
        }
        true
    }

    /// Keeps asking, and ends no task, while something happens.
    pub(super) fn during<T>(&mut self, happens: impl FnOnce() -> T) -> T {
        thread::scope(|scope| {
            let (_until_dropped, over) = mpsc::channel::<()>();
            scope.spawn(move || {
                eventually("the disturbance is over", || {
                    self.ask(false);
                    over.try_recv() == Err(TryRecvError::Disconnected)
                });
            });
            happens()
        })
    }
}

/// The answer of a node that may be dead, or die meanwhile.
fn exchange(door: SocketAddr, body: &Value) -> Option<Value> {
    let (mut stream, mut text) = (TcpStream::connect(door).ok()?, String::new());
    let headers = format!("{JSON}connection: close\r\n");
    stream
        .write_all(&request(
            "POST",
            &format!("{BASE}/work"),
            &headers,
            body.to_string().as_bytes(),
        ))
        .ok()?;
    stream.read_to_string(&mut text).ok()?;
    let (_, body) = text.strip_prefix("HTTP/1.1 200")?.split_once("\r\n\r\n")?;
    serde_json::from_str(body).ok()
}

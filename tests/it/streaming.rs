//! The text of a model reaches readers of the event stream and the command line while the model writes.

#![allow(
    clippy::unwrap_used,
    reason = "helpers of a test may panic like the test"
)]

use std::fs::{File, read_to_string};
use std::process::Stdio;

use crane_models::Wire;
use crane_models::testing::{FakeProvider, Hold, ProviderFault, Scripted};
use serde_json::{Value, json};

use crate::program::Home;
use crate::program::process::eventually;
use crate::program::serving::{Connection, Serving};
use crate::program::terminal::Terminal;

fn plan() -> Value {
    json!({ "steps": [{ "id": "a", "tool": "llm", "input": { "model": "m", "prompt": "Hi" }, "retry": { "initial": "1ms" } }] })
}

fn home(provider: &FakeProvider) -> Home {
    let home = Home::new();
    home.file("crane.toml", provider.toml("m", Wire::OpenAi));
    home.file("plan.json", plan().to_string());
    home
}

/// A reader that checks the place of each delta.
struct Reader {
    connection: Connection,
    /// The text of each attempt.
    texts: Vec<String>,
    is_running: bool,
}

impl Reader {
    fn open(node: &Serving, run: &str) -> Self {
        let mut connection = node.follow(run, "");
        assert_eq!(connection.head().unwrap().status, 200);
        Self {
            connection,
            texts: Vec::new(),
            is_running: false,
        }
    }

    /// Reads some frames; `false` at the end.
    fn read(&mut self) -> bool {
        let Some(chunk) = self.connection.chunk() else {
            return false;
        };
        for frame in String::from_utf8(chunk).unwrap().split("\n\n") {
            let Some((head, data)) = frame.split_once("\ndata: ") else {
                continue;
            };
            let data: Value = serde_json::from_str(data).unwrap();
            match data["type"].as_str() {
                Some("step_started") => {
                    self.texts.push(String::new());
                    self.is_running = true;
                }
                Some("step_attempt_failed" | "step_completed") => self.is_running = false,
                Some(_) => {}
                None => {
                    assert!(head == "event: step_delta" && self.is_running, "{frame}");
                    let (attempt, text) = (self.texts.len(), self.texts.last_mut().unwrap());
                    assert_eq!(
                        data,
                        json!({ "step": "a", "attempt": attempt, "from": text.chars().count(), "text": data["text"] })
                    );
                    text.push_str(data["text"].as_str().unwrap());
                }
            }
        }
        true
    }
}

/// Its first answer stalls until `hold` is released, and is cut after many pieces; its second one comes at once.
pub(crate) fn cut_once(hold: &Hold) -> FakeProvider {
    let first = Scripted::pieces(["é", "😀"].into_iter().chain(["x"; 1_000]));
    let mut first = Some(first.held_after(2, hold).with_fault(ProviderFault::Cut));
    FakeProvider::start(move |_| {
        first
            .take()
            .unwrap_or_else(|| Scripted::pieces(["Hello ", "again"]))
    })
}

/// Follows a run of [`cut_once`] with an early and a late reader at each node.
pub(crate) fn check_readers(nodes: &[&Serving], hold: &Hold) {
    let run = nodes[0].submit(&json!({ "plan": plan() }));
    let mut readers = Vec::new();
    for node in nodes.repeat(2) {
        let mut reader = Reader::open(node, &run);
        while reader.texts != ["é😀"] {
            assert!(reader.read(), "{:?}", reader.texts);
        }
        readers.push(reader);
    }
    hold.release();
    for mut reader in readers {
        while reader.read() {}
        assert_eq!(
            reader.texts,
            [&format!("é😀{}", "x".repeat(1_000)), "Hello again"]
        );
    }
    for node in nodes {
        let stored = node.follow(&run, "").frames().concat();
        assert!(
            !stored.contains("step_delta") && !stored.contains('😀'),
            "{stored}"
        );
    }
}

#[test]
fn every_reader_gets_the_text_of_each_attempt() {
    let hold = Hold::default();
    let provider = cut_once(&hold);
    let home = home(&provider);
    check_readers(&[&Serving::start(&home)], &hold);
}

/// A model that stalls in the middle of a line, and then tries to clear the screen.
fn stalling() -> (FakeProvider, Hold) {
    let hold = Hold::default();
    let answer = Scripted::pieces(["Dear ", "Ada", ",\n\x1b[2Jbye"]).held_after(2, &hold);
    (FakeProvider::start(move |_| answer.clone()), hold)
}

#[test]
fn commands_show_text_before_its_line_has_ended() {
    for line in [
        "run plan.json",
        "run plan.json --server URL",
        "runs watch last --server URL",
    ] {
        let (provider, hold) = stalling();
        let home = home(&provider);
        let node = Serving::start(&home);
        node.submit(&json!({ "plan": plan() }));
        let mut command = home.command(
            line.replace("URL", &format!("http://{}", node.address))
                .split(' '),
        );
        let child = command
            .stdout(Stdio::piped())
            .stderr(File::create(home.path("shown")).unwrap())
            .spawn()
            .unwrap();
        let shown = || read_to_string(home.path("shown")).unwrap();
        eventually(line, || shown().ends_with("\na | Dear Ada"));
        hold.release();
        let result: Value =
            serde_json::from_slice(&child.wait_with_output().unwrap().stdout).unwrap();
        assert_eq!(result, json!({ "text": "Dear Ada,\n\x1b[2Jbye" }));
        assert!(
            shown().contains("\na | Dear Ada,\na | [2Jbye\na: completed"),
            "{}",
            shown()
        );
    }
}

#[test]
fn a_terminal_shows_text_before_its_line_has_ended() {
    let (provider, hold) = stalling();
    let home = home(&provider);
    let (terminal, child) = Terminal::start(home.command(["run", "plan.json"]));
    terminal.wait_for("Dear Ada");
    hold.release();
    terminal.wait_for(" [2Jbye");
    assert!(child.wait_with_output().unwrap().status.success());
}

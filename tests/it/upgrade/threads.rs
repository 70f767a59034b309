//! Threads that an earlier version has left idle, busy, interrupted or with a delayed message.
//! `tests/stores/make-threads` writes them.

use serde_json::{Value, json};

use super::archive::{assert_sound, serve, unpack};
use super::workflows::send;
use crate::program::serving::Serving;

/// The archives in `tests/stores`, oldest first.
const STORES: [&str; 1] = ["threads"];
/// The kinds of thread, each with its messages in the end.
const KINDS: [(&str, &str); 4] = [
    ("busy", "abcdez"),
    ("delayed", "abz"),
    ("idle", "az"),
    ("interrupted", "abz"),
];

/// Serves the next turn, which appends all messages that it has got to the state.
fn serve_turn(node: &Serving) {
    let poll = json!({ "session": "new", "tools": ["chat"], "slots": 0, "workflow_slots": 1, "wait": "60s" });
    let task = node.post("/work", &poll).json()["tasks"][0].take();
    let thread = &task["workflow"]["thread"];
    let answer = send(node, &task, 1, json!({ "after": 0 }));
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let mut messages = list(&thread["interrupted"]);
    for failed in messages
        .iter()
        .filter(|message| message["status"] == "failed")
    {
        assert_eq!(failed["steps"][0]["output"], "refunded", "{failed}");
    }
    messages.push(task.clone());
    for item in list(&answer["record"])
        .iter()
        .filter(|item| item["id"] == "inbox")
    {
        messages.extend(list(&item["output"]));
    }
    let mut state = thread["state"].as_str().unwrap().to_owned();
    state.extend(
        messages
            .iter()
            .filter_map(|one| one["input"]["text"].as_str()),
    );
    let end = json!({ "after": answer["after"], "end": { "output": state, "state": state } });
    assert_eq!(send(node, &task, 2, end)["reason"], "ended");
}

/// The keys of the threads, with their messages.
fn kept() -> Vec<(String, &'static str)> {
    let of_start = |start| KINDS.map(|(kind, texts)| (format!("{start}-{kind}"), texts));
    ["first", "second"].into_iter().flat_map(of_start).collect()
}

#[test]
fn threads_of_earlier_versions_continue() {
    for store in STORES {
        let home = unpack(store);
        let node = serve(&home, &[]);
        let get =
            |path: &str, key: &str| node.get(&format!("/threads/chat{path}?key={key}")).json();
        let threads = &kept();
        let listed = node.get("/threads?name=chat").text();
        assert!(
            threads.iter().all(|(key, _)| listed.contains(key)),
            "{listed}"
        );
        for (key, _) in threads {
            let thread = get("", key);
            assert_eq!(thread["state"], "a", "{store}: {thread}");
            for (turn, action) in [
                (&thread["running"], "signals/go"),
                (&thread["delayed"][0], "skip-timer"),
            ] {
                if let Some(run) = turn["run_id"].as_str() {
                    node.post(&format!("/runs/{run}/{action}"), &json!({}));
                }
            }
        }
        // Of each start: the running turn, the waiting one, and the delayed one.
        (0..6).for_each(|_| serve_turn(&node));
        for (key, texts) in threads {
            node.submit(&json!({ "workflow": "chat", "input": { "chat": key, "text": "z" } }));
            serve_turn(&node);
            assert_eq!(get("", key)["state"], *texts, "{store}: {key}");
            let turns = get("/turns", key)["turns"].take();
            let turns = turns.as_array().unwrap();
            let inputs = turns
                .iter()
                .filter_map(|turn| turn["input"]["text"].as_str());
            assert_eq!(String::from_iter(inputs), *texts, "{store}: {key}");
            assert_eq!(turns[0]["result"], "a".repeat(20_000), "{store}: {key}");
            if key.ends_with("busy") {
                assert_eq!(turns[2]["joined"], turns[1]["run_id"], "{store}: {key}");
                assert_eq!(turns[2]["result"], "abc", "{store}: {key}");
            }
        }
        node.kill();
        assert_sound(&home, store);
    }
}

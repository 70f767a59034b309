//! Chats that an earlier version has left with an edited turn, an answered question and an open approval.
//! `tests/stores/make-chats` writes them.

use serde_json::{Value, json};

use super::archive::{assert_sound, serve, unpack};
use super::workflows::send;
use crate::program::serving::{Answer, Serving};

/// The archives in `tests/stores`, oldest first.
const STORES: [&str; 1] = ["chats"];

/// The page of one chat.
struct Page<'a> {
    node: &'a Serving,
    headers: String,
}

impl<'a> Page<'a> {
    fn of(node: &'a Serving, key: &str) -> Self {
        let order = json!({ "workflow": "chat", "input": { "chat": key }, "confirm": ["refund"] });
        let pass = node.post("/passes", &order).json();
        let token = pass["token"].as_str().unwrap();
        let headers =
            format!("authorization: Bearer {token}\r\ncontent-type: application/json\r\n");
        Self { node, headers }
    }

    fn messages(&self) -> Vec<Value> {
        let answer = self.node.ask("GET", "/chat/messages", &self.headers, b"");
        serde_json::from_value(answer.json()).unwrap()
    }

    fn post(&self, message: &Value) -> Answer {
        let body = json!({ "message": message }).to_string();
        (self.node).ask("POST", "/chat/ai-sdk", &self.headers, body.as_bytes())
    }
}

/// Serves the turn whose refund was approved.
fn refund(node: &Serving) {
    let poll = json!({ "session": "new", "tools": ["chat"], "slots": 0, "workflow_slots": 1, "wait": "60s" });
    let task = node.post("/work", &poll).json()["tasks"][0].take();
    assert_eq!(task["workflow"]["thread"]["state"], "abcd");
    let after = send(node, &task, 1, json!({ "after": 0 }))["after"].take();
    let call = json!({ "id": "refund", "step": "refund", "input": { "cents": 5 }, "options": { "approve": true } });
    let answer = send(node, &task, 2, json!({ "after": after, "calls": [call] }));
    let result =
        json!({ "id": "refund", "attempt": answer["start"][0]["attempt"], "output": "paid" });
    let end = json!({ "after": answer["after"], "results": [result], "end": { "output": "E" } });
    assert_eq!(send(node, &task, 3, end)["reason"], "ended");
}

#[test]
fn chats_of_earlier_versions_continue() {
    for store in STORES {
        let home = unpack(store);
        let node = serve(&home, &[]);
        for key in ["first", "second"] {
            let page = Page::of(&node, key);
            let mut messages = page.messages();
            let texts = messages
                .iter()
                .filter_map(|it| it["parts"][0]["text"].as_str());
            assert_eq!(
                texts.collect::<Vec<_>>().join(" "),
                "a A b B c Which? d D e"
            );
            // The last one is at rest too, since it asks.
            for known in messages.iter().filter(|message| message["role"] == "user") {
                assert_eq!(page.post(known).status, 200, "{store}: {known}");
            }
            assert_eq!(page.messages(), messages, "{store}: {key}");

            let mut asking = messages.pop().unwrap();
            assert_eq!(asking["metadata"]["status"], "asking", "{store}: {asking}");
            asking["parts"][0]["state"] = json!("approval-responded");
            asking["parts"][0]["approval"]["approved"] = json!(true);
            std::thread::scope(|scope| {
                scope.spawn(|| refund(&node));
                assert_eq!(page.post(&asking).status, 200, "{store}: {key}");
            });
            let answer = page.messages().pop().unwrap();
            assert_eq!(
                answer["metadata"]["status"], "completed",
                "{store}: {answer}"
            );
            assert_eq!(answer["parts"][0]["output"], "paid", "{store}: {answer}");
            let thread = node.get(&format!("/threads/chat?key={key}")).json();
            assert_eq!(thread["turns"], 5, "{store}: {thread}");
        }
        node.kill();
        assert_sound(&home, store);
    }
}

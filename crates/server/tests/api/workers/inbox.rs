//! Inbox calls with a real line, in paused time.

use super::*;

/// A turn of the thread `c` whose function has begun.
struct Chat {
    shop: Shop,
    run: String,
    task: Value,
}

impl Chat {
    async fn open() -> Self {
        let shop = Shop::of_workflow(json!({ "thread": { "key": "${input.chat}" } })).await;
        let (run, task) = (String::new(), Value::Null);
        let mut chat = Self { shop, run, task };
        chat.run = chat.send("first").await;
        chat.task = chat.shop.take_function("s").await["task"].take();
        chat
    }

    async fn send(&self, text: &str) -> String {
        self.send_with(text, json!({})).await
    }

    async fn send_with(&self, text: &str, labels: Value) -> String {
        let input = json!({ "chat": "c", "text": text });
        let request = json!({ "workflow": "t", "input": input, "labels": labels });
        self.shop.submit(&request).await
    }

    /// Makes an inbox call, and lets the function rest.
    async fn gather(&self, terms: Value) {
        let call = json!({ "id": "in", "wait": { "inbox": terms } });
        let entry = json!({ "n": 1, "calls": [call], "suspend": true });
        assert_eq!(
            self.shop.entry(&self.task, entry).await["reason"],
            "suspended"
        );
    }

    /// Waits for the end of that call, and ends the turn with the texts of its messages.
    async fn finish(&self) -> Value {
        self.shop.until(&self.run, "step_completed").await;
        let task = self.shop.take_function("s").await["task"].take();
        let read = self.shop.entry(&task, json!({ "n": 1 })).await;
        let messages = read["record"][0]["output"].as_array().unwrap().iter();
        let texts: Value = messages.map(|it| it["input"]["text"].clone()).collect();
        let end = json!({ "n": 2, "after": read["after"], "end": { "output": texts } });
        assert_eq!(self.shop.entry(&task, end).await["reason"], "ended");
        texts
    }
}

#[tokio::test(start_paused = true)]
async fn taking_stops_at_a_message_with_other_labels_and_joined_runs_end_as_their_turn() {
    let chat = Chat::open().await;
    let joined = chat.send_with("a", json!({ "started_by": "x" })).await;
    let other = chat.send_with("b", json!({ "customer": "x" })).await;
    chat.send("c").await;
    chat.gather(json!({})).await;
    assert_eq!(chat.finish().await, json!(["a"]));
    chat.shop.until(&joined, "run_completed").await;
    let run = chat.shop.run(&joined).await;
    assert_eq!(
        [&run["joined"], &run["result"]],
        [&json!(chat.run), &json!(["a"])]
    );
    chat.shop.until(&other, "turn_admitted").await;
}

#[tokio::test(start_paused = true)]
async fn a_call_ends_when_the_messages_pause() {
    let (chat, begun) = (Chat::open().await, Instant::now());
    chat.gather(json!({ "quiet": "2s", "within": "1m" })).await;
    for text in ["a", "b", "c"] {
        later(chat.send(text)).await;
    }
    assert_eq!(chat.finish().await, json!(["a", "b", "c"]));
    took(begun, 5.0);
}

#[tokio::test(start_paused = true)]
async fn the_message_that_makes_up_the_limit_wakes_a_sleeping_turn() {
    let (chat, begun) = (Chat::open().await, Instant::now());
    chat.gather(json!({ "limit": 2, "within": "1d" })).await;
    for text in ["a", "b"] {
        tokio::time::sleep(Duration::from_secs(10)).await;
        chat.send(text).await;
    }
    assert_eq!(chat.finish().await, json!(["a", "b"]));
    took(begun, 20.0);
}

#[tokio::test(start_paused = true)]
async fn a_call_keeps_its_time_over_a_crash_of_its_node() {
    let (mut chat, begun) = (Chat::open().await, Instant::now());
    chat.gather(json!({ "within": "20s" })).await;
    later(chat.send("a")).await;
    chat.shop = chat.shop.crash().await;
    later(chat.send("b")).await;
    assert_eq!(chat.finish().await, json!(["a", "b"]));
    took(begun, 20.0);
}

#[tokio::test(start_paused = true)]
async fn a_turn_that_is_stopped_while_it_gathers_leaves_the_messages_their_turns() {
    let (chat, begun) = (Chat::open().await, Instant::now());
    chat.gather(json!({ "limit": 5, "within": "1d" })).await;
    let next = later(chat.send("a")).await;
    chat.shop.post("/threads/t/stop?key=c", &json!({})).await;
    chat.shop.until(&chat.run, "run_cancelled").await;
    let events = chat.shop.until(&next, "turn_admitted").await;
    assert!(!events.contains(&"run_joined"), "{events:?}");
    took(begun, 1.0);
}

//! The text of attempts stands between their start and their end, whenever a reader comes and however slow it is.

use std::sync::Arc;

use crane_core::tool::{ToolError, ToolSpec};
use crane_core::{RunId, Seq};
use futures_util::future::BoxFuture;
use serde_json::{Value, json};

use super::Node;
use super::world::{World, spec};
use crate::mail::follow::{Tail, TailItem};
use crate::ports::tool::{CallContext, Outcome, Tool};

/// Its first attempt writes, waits, writes many pieces and fails; its second one writes and ends at once.
struct Writer(Arc<World>);

impl Tool for Writer {
    fn spec(&self) -> ToolSpec {
        spec("writer")
    }

    fn call(
        &self,
        _: Value,
        context: CallContext,
    ) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        let world = self.0.clone();
        Box::pin(async move {
            let mut text = context.text();
            if context.origin.unwrap().attempt.0 > 1 {
                text.push("again/ans");
                return Ok(json!("again").into());
            }
            text.push("é");
            text.push("😀");
            world.open.acquire().await.unwrap().forget();
            (0..1_000).for_each(|_| text.push("x"));
            // This may begin a link, so it is shown only after a success.
            text.push("/ans");
            Err(ToolError::transient("cut"))
        })
    }
}

async fn start() -> (Node, RunId) {
    let node = Node::start().await;
    node.runtime
        .put_tool(Arc::new(Writer(node.world.clone())))
        .unwrap();
    let step = json!({ "id": "a", "tool": "writer", "input": {}, "retry": { "initial": "1ms" } });
    let run = node.submit(json!({ "steps": [step] })).await;
    (node, run)
}

async fn reader(node: &Node, run: RunId, after: Seq) -> Tail {
    let mut tail = node.runtime.tail(run, after).await.unwrap().unwrap();
    tail.show_text();
    tail
}

/// What a reader gets, up to `last`.
async fn read(tail: &mut Tail, last: &str) -> String {
    let mut seen = Vec::new();
    while seen.last().is_none_or(|item| item != last) {
        match tail.next().await.unwrap() {
            TailItem::Events(piece) => seen.extend(
                piece
                    .batch
                    .records()
                    .iter()
                    .map(|r| r.event.name().to_owned()),
            ),
            TailItem::Text(text) => seen.extend(
                text.iter()
                    .map(|d| format!("{}@{}:{}", d.attempt, d.from, d.text)),
            ),
            other => panic!("{other:?} after {seen:?}"),
        }
    }
    seen.join(" ")
}

#[tokio::test]
async fn late_slow_and_resumed_readers_get_all_text_in_order() {
    let (node, run) = start().await;
    let mut readers = Vec::new();
    for _ in 0..2 {
        let mut tail = reader(&node, run, Seq(0)).await;
        assert_eq!(
            read(&mut tail, "1@0:é😀").await,
            "run_accepted run_started step_started 1@0:é😀"
        );
        readers.push(tail);
    }
    node.world.open.add_permits(1);
    node.ended(run).await;
    // As the poll of another node does, which finds all the rest in the store.
    let mut resumed = reader(&node, run, readers[0].seen()).await;
    resumed.resume_text(readers[0].text_cursor());
    readers.push(resumed);
    let rest = format!(
        "1@2:{} step_attempt_failed step_started 2@0:again/ans step_completed run_completed",
        "x".repeat(1_000)
    );
    for mut tail in readers {
        assert_eq!(read(&mut tail, "run_completed").await, rest);
    }
}

#[tokio::test]
async fn sends_no_text_of_attempts_that_ended_before() {
    let (node, run) = start().await;
    node.world.open.add_permits(1);
    node.ended(run).await;
    let seen = read(&mut reader(&node, run, Seq(0)).await, "run_completed").await;
    assert_eq!(seen, node.names(run).await.join(" "));
}

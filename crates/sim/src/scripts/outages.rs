//! Scripts that check that a temporary outage of the store delays runs, but fails none.

use crane_store::memory::shared::{Reply, Statement};
use serde_json::{Value, json};

use crate::cluster::database::{self, Fate};
use crate::cluster::model::CUSTOMER;
use crate::scenario::begin;
use crate::workloads::steps::{chain, completed, submit};
use crate::world::setup::Setup;
use crate::world::{ensure, sleep};

/// Lets the next 40 reads fail.
pub(super) fn fail_reads() {
    for _ in 0..40 {
        database::set_trap(|_, statement| {
            matches!(statement, Statement::Read).then_some(Fate {
                reply: Reply::Failed,
                ..Fate::PROMPT
            })
        });
    }
}

/// Runs a step while reads fail, and returns its output.
async fn through_failed_reads(step: Value) -> Value {
    let mut request = chain([json!({ "id": "first", "wait": "1s" }), step]);
    request["labels"] = json!({ CUSTOMER: "acme" });
    let run = submit("disturbed", &request).await;
    sleep(900).await;
    fail_reads();
    completed(run).await["result"].take()
}

pub(super) async fn a_conversation_outlasts_failed_reads() {
    begin(Setup::of(1)).await;
    let step = |earlier: Value| json!({ "id": "chat", "tool": "agent", "input": { "prompt": "And?", "continue": earlier } });
    let first = submit("first", &chain([step(Value::Null)])).await;
    completed(first).await;
    let answer = through_failed_reads(step(json!({ "run": first, "step": "chat" }))).await;
    ensure!(
        answer["text"] == "2 follows 3 messages",
        first,
        "is not continued: {answer}"
    );
}

pub(super) async fn a_daily_budget_outlasts_failed_reads() {
    begin(Setup::of(1)).await;
    through_failed_reads(json!({ "id": "ask", "tool": "llm", "input": { "prompt": "Well?" } }))
        .await;
}

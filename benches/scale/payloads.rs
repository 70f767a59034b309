//! Runs whose inputs and outputs are large: how far they get, and what the journal stores of them.
//!
//! ```text
//!   pages          fetch ── 200 KiB ──> summary      stored twice: as an output and as an input
//!   conversation   think ── 10 kB ──> memory         each turn stores all messages so far three times
//! ```

use std::path::Path;

use crane_core::{Limits, Run, StepIndex, StepStatus, limits};
use crane_store::codec;
use serde_json::{Value as Json, json};
use tokio::time::Instant;

use crate::machine::{reset_peak, resident, written};
use crate::node::{self, Node};
use crate::recorder::Metrics;
use crate::rows::Value;
use crate::{load, plans};

const PAGES: usize = 200;
const PAGE_BYTES: usize = 200 << 10;
/// Turns of the conversation.
const TURNS: usize = 100;
/// What each adds to the messages.
const MESSAGE_BYTES: usize = 10_000;

/// `task` is the plan, and with which limits.
pub(crate) fn run(task: &str, dir: &Path) -> anyhow::Result<Vec<Value>> {
    // As far as a configuration can raise them.
    let configured = Limits {
        steps: 100_000,
        payload_bytes: limits::RESOLVED_BYTES,
        run_bytes: codec::VALUE_BYTES,
        ..Limits::default()
    };
    let unlimited = Limits {
        run_bytes: usize::MAX,
        ..configured.clone()
    };
    let (plan, last, wanted, limits) = match task {
        "pages, configured" => (pages(), "summary", PAGES, configured),
        "pages, unlimited" => (pages(), "summary", PAGES, unlimited),
        _ => (conversation(), "memory", TURNS, unlimited),
    };
    let metrics = Metrics::install()?;
    node::block_on(async {
        let node = Node::open(dir, limits).await?;
        load::one(&node.runtime, &plans::chain("warm up", 10)).await?;
        reset_peak()?;
        let (before, _) = resident()?;
        let journal = metrics.counter("crane_journal_bytes_total")?;
        let disk = written()?.bytes;
        let begun = Instant::now();
        let run = load::ended(&node.runtime, &plan).await?;
        let seconds = begun.elapsed().as_secs_f64();
        let journal = metrics.counter("crane_journal_bytes_total")? - journal;
        let (_, peak) = resident()?;
        node.close().await?;
        let disk = written()?.bytes - disk;
        let done = completed(&run, last) as f64;
        Ok(vec![
            Value::new("pages or turns done", done, "").at_least(wanted as f64),
            Value::new("time of the run", seconds, "s"),
            Value::megabytes("bytes of journal", journal),
            Value::megabytes("bytes written to disk, with snapshots and history", disk),
            Value::megabytes(
                "growth of resident memory at most",
                peak.saturating_sub(before),
            ),
        ])
    })
}

/// How many steps of this id have completed.
fn completed(run: &Run, id: &str) -> usize {
    let steps = run.steps.iter().enumerate();
    let completed = steps.filter(|(position, state)| {
        let step = run.definition(StepIndex::from_position(*position));
        state.status == StepStatus::Completed && step.is_some_and(|step| step.id.as_str() == id)
    });
    completed.count()
}

fn pages() -> Json {
    let numbers: Vec<usize> = (0..PAGES).collect();
    json!({
        "steps": [{ "id": "page", "for_each": numbers, "steps": [
            { "id": "fetch", "tool": "text", "input": { "bytes": PAGE_BYTES } },
            { "id": "summary", "tool": "text",
              "input": { "bytes": 500, "of": "${steps.fetch.output.text}" } },
        ] }],
        "output": "done",
    })
}

/// The agent of docs/plans.md: each call to the model gets all messages so far.
fn conversation() -> Json {
    json!({
        "steps": [{ "id": "chat", "until": format!("turn == {TURNS}"), "max_turns": TURNS, "steps": [
            { "id": "think", "tool": "text",
              "input": { "bytes": MESSAGE_BYTES, "messages": "${last.messages | default([])}" } },
            { "id": "memory", "tool": "echo",
              "input": { "messages": "${steps.think.input.messages | chain([steps.think.output.text]) | list}" } },
        ] }],
        "output": "done",
    })
}

//! Runs whose inputs and outputs are large: what the journal stores of them, and what is stored apart.
//!
//! ```text
//!   pages          fetch ── 200 KiB ──> summary      stored twice: as an output and as an input
//!   conversation   think ── 10 kB ──> memory         each turn stores all messages so far twice
//! ```

use std::path::Path;

use crane_core::{Limits, Run, StepIndex, StepStatus};
use serde_json::{Value as Json, json};
use tokio::time::Instant;

use crate::machine::{reset_peak, resident, written};
use crate::node::{self, Node};
use crate::quick::scaled;
use crate::recorder::Metrics;
use crate::rows::{Row, Value};
use crate::{load, plans};

const PAGES: u32 = 200;
const PAGE_BYTES: usize = 200 << 10;
const JOURNAL: &str = "bytes of journal";
/// What each turn adds to the messages.
const MESSAGE_BYTES: usize = 10_000;

/// `task` is `pages`, or the turns of a conversation. All limits have their defaults.
pub(crate) fn run(task: &str, dir: &Path) -> anyhow::Result<Vec<Value>> {
    let (plan, last, wanted) = match task.parse().map(scaled) {
        Ok(turns) => (conversation(turns), "memory", turns),
        Err(_) => (pages(scaled(PAGES)), "summary", scaled(PAGES)),
    };
    let metrics = Metrics::install()?;
    node::block_on(async {
        let node = Node::open(dir, Limits::default()).await?;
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
            Value::new("pages or turns done", done, "").at_least(wanted.into()),
            Value::new("time of the run", seconds, "s"),
            Value::new(JOURNAL, journal as f64 / 1e3, "kB"),
            Value::megabytes("bytes of payloads", run.payload_bytes() as u64),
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

fn pages(count: u32) -> Json {
    let numbers: Vec<u32> = (0..count).collect();
    json!({
        "steps": [{ "id": "page", "for_each": numbers, "steps": [
            { "id": "fetch", "tool": "text", "input": { "bytes": PAGE_BYTES } },
            { "id": "summary", "tool": "text",
              "input": { "bytes": 500, "of": "${steps.fetch.output.text}" } },
        ] }],
        "output": "done",
    })
}

/// An agent written as an `until` loop: each call to the model gets all messages so far.
fn conversation(turns: u32) -> Json {
    json!({
        "steps": [{ "id": "chat", "until": format!("turn == {turns}"), "max_turns": turns, "steps": [
            { "id": "think", "tool": "text",
              "input": { "bytes": MESSAGE_BYTES, "messages": "${last.messages | default([])}" } },
            { "id": "memory", "tool": "echo",
              "input": { "messages": "${steps.think.input.messages + [steps.think.output.text]}" } },
        ] }],
        "output": "done",
    })
}

/// Twice the turns make twice the journal; four times would be the square.
pub(crate) fn ratios(rows: &[Row]) -> Vec<Row> {
    let find = |task: &str| rows.iter().find_map(|row| row.is(task, JOURNAL));
    let ratio = find("50").zip(find("100")).map(|(short, long)| {
        let ratio = Value::new("journal of 100 turns against 50", long / short, "times");
        ratio.at_most(2.1).of("payloads", "100")
    });
    ratio.into_iter().collect()
}

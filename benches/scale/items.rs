//! A loop over very many items: ten times the items should take ten times as long, and not a hundred times.

use std::path::Path;

use crane_core::Limits;
use serde_json::{Value as Json, json};
use tokio::time::Instant;

use crate::machine::{reset_peak, resident};
use crate::node::{self, Node};
use crate::quick::scaled;
use crate::recorder::Metrics;
use crate::rows::{Row, Value};
use crate::{load, plans};

/// Runs of each size.
const RUNS: usize = 3;
/// Times that an item of a loop may take which is ten times as long.
const TARGET: f64 = 1.3;

const TIME: &str = "time of an item";

/// `task` is the number of items.
pub(crate) fn run(task: &str, dir: &Path) -> anyhow::Result<Vec<Value>> {
    let items = scaled(task.parse::<u32>()?) as usize;
    // 100,000 items need 17 MB of events.
    let limits = Limits {
        steps: items + 1,
        run_bytes: 64 << 20,
        ..Limits::default()
    };
    let metrics = Metrics::install()?;
    node::block_on(async {
        let node = Node::open(dir, limits).await?;
        load::one(&node.runtime, &plans::chain("warm up", 10)).await?;
        reset_peak()?;
        let journal = metrics.counter("crane_journal_bytes_total")?;
        let mut times = Vec::new();
        for _ in 0..RUNS {
            let plan = each(items);
            let begun = Instant::now();
            load::one(&node.runtime, &plan).await?;
            times.push(begun.elapsed().as_secs_f64());
        }
        let journal = metrics.counter("crane_journal_bytes_total")? - journal;
        let (_, peak) = resident()?;
        node.close().await?;
        let each = times.iter().map(|time| time * 1e6 / items as f64);
        Ok(vec![
            Value::median(TIME, each.collect(), "us"),
            Value::median("time of a run", times, "s"),
            Value::megabytes("resident memory at most", peak).at_most(300.0),
            Value::new(
                "bytes of journal an item",
                journal as f64 / (RUNS * items) as f64,
                "B",
            ),
        ])
    })
}

/// A pure call for each of so many items, as many at a time as a loop has by default.
fn each(items: usize) -> Json {
    let numbers: Vec<usize> = (0..items).collect();
    json!({
        "input": { "numbers": numbers },
        "steps": [
            { "id": "each", "for_each": "${input.numbers}", "tool": "echo", "input": { "value": "${item}" } },
        ],
        "output": "done",
    })
}

/// What an item of the longer loop takes, in times.
pub(crate) fn ratios(rows: &[Row]) -> Vec<Row> {
    let find = |task: &str| rows.iter().find_map(|row| row.is(task, TIME));
    let times = find("10000").zip(find("100000"));
    let ratio = times.map(|(small, large)| {
        let ratio = Value::new(
            "time of an item, 100,000 against 10,000",
            large / small,
            "times",
        );
        ratio.at_most(TARGET).of("items", "100000")
    });
    ratio.into_iter().collect()
}

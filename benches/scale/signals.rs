//! Very many runs that wait for a signal: a start must leave them alone, and they take memory for their
//! summaries only. Then some of them get their signal, all at once.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail};
use crane_actors::Runtime;
use crane_actors::metrics::ActorKind;
use crane_core::run::{Signal, SignalKind, SignalTo};
use crane_core::{Json, Limits, RunId};
use crane_store::{Filter, Page};
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use tokio::time::Instant;

use crate::load;
use crate::machine::{reset_peak, resident};
use crate::node::{self, Node};
use crate::plans::SIGNAL;
use crate::quick::scaled;
use crate::restore::actors;
use crate::rows::Value;
use crate::unfinished::{self, Kind, Leave};

/// Runs that get their signal.
const ANSWERED: u32 = 100_000;
/// Signals on their way at a time.
const CONCURRENCY: usize = 256;
/// Time in which nothing may be spawned for runs that wait.
const QUIET: Duration = Duration::from_secs(2);
/// Seconds that a start may take.
const TARGET: f64 = 3.0;

/// `task` is the number of runs; with `prepare`, they are made.
pub(crate) fn run(task: &str, dir: &Path) -> anyhow::Result<Vec<Value>> {
    let count: u32 = scaled(task.trim_start_matches("prepare ").parse()?);
    if task.starts_with("prepare") {
        unfinished::make(dir, count, &[Kind::Asking], Leave::Closed)?;
        return Ok(Vec::new());
    }
    node::block_on(async {
        reset_peak()?;
        let (before, _) = resident()?;
        let begun = Instant::now();
        let node = Node::open(dir, Limits::default()).await?;
        let started = begun.elapsed().as_secs_f64();
        if node.runtime.unfinished_at_start() != count as usize {
            bail!("{} runs were found", node.runtime.unfinished_at_start());
        }
        tokio::time::sleep(scaled(QUIET)).await;
        let (after, _) = resident()?;
        let (spawned, _) = actors(&node, ActorKind::Run);
        let each = after.saturating_sub(before) as f64 / f64::from(count);
        let mut values = vec![
            Value::new("opening and starting", started, "s").at_most(TARGET),
            Value::megabytes("after the start", after).at_most(800.0),
            Value::new("memory of a run that waits", each, "B"),
            Value::new("run actors spawned", spawned, "").at_most(0.0),
        ];
        values.extend(answer(&node.runtime).await?);
        let (_, peak) = resident()?;
        values.push(Value::megabytes("at most until then", peak).at_most(800.0));
        node.close().await?;
        Ok(values)
    })
}

/// Sends the signal to the newest runs, and waits until they are done.
async fn answer(runtime: &Runtime) -> anyhow::Result<Vec<Value>> {
    let page = runtime
        .list(Filter::default(), Page::new(0, scaled(ANSWERED) as usize))
        .await?;
    let runs: Vec<RunId> = page.runs.into_iter().map(|(run, _)| run).collect();
    let begun = Instant::now();
    stream::iter(runs.iter().map(|run| send(runtime, *run)))
        .buffer_unordered(CONCURRENCY)
        .try_collect::<()>()
        .await?;
    let answered = begun.elapsed().as_secs_f64();
    for run in &runs {
        let run = runtime.ended(*run).await?.context("the run is gone")?;
        load::completed(&run)?;
    }
    let done = begun.elapsed().as_secs_f64();
    let count = runs.len() as f64;
    Ok(vec![
        Value::new("runs that got their signal", count, ""),
        Value::new("signals acknowledged a second", count / answered, ""),
        Value::new("until all of these runs were done", done, "s"),
    ])
}

async fn send(runtime: &Runtime, run: RunId) -> anyhow::Result<()> {
    let signal = Signal {
        to: SignalTo::Name(SIGNAL.into()),
        data: Json::from_trusted("{}"),
        by: None,
        key: None,
        kind: SignalKind::Any,
        sender: Default::default(),
    };
    runtime.signal(run, signal).await?;
    Ok(())
}

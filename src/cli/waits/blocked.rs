//! The runs that stand still because of a listed wait: the parents of its run, and the runs that are queued for a
//! concurrency key which one of these holds.

use std::collections::BTreeSet;
use std::time::Duration;

use crane_client::{Client, OpenWait, RunQuery};
use crane_core::limits::PAGE_RUNS;
use crane_core::{Run, RunId, RunStatus};
use crane_store::{Filter, Page};

use crate::node::Node;

/// How long runs are read for the notes; the list of waits does not depend on them.
const READING: Duration = Duration::from_secs(2);

/// Where runs are read.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Server(&'a Client),
    Data(&'a Node),
}

impl Source<'_> {
    async fn run(self, id: RunId) -> Option<Run> {
        match self {
            Self::Server(client) => Box::pin(client.folded(id)).await.ok(),
            Self::Data(node) => Box::pin(node.runtime().load(id)).await.ok().flatten(),
        }
    }

    /// The key of each queued run among the newest pending ones, and whether there are more pending runs.
    async fn queued(self) -> Option<(Vec<String>, bool)> {
        let statuses = vec![RunStatus::Pending];
        match self {
            Self::Server(client) => {
                let query = RunQuery {
                    statuses,
                    limit: PAGE_RUNS,
                    ..RunQuery::default()
                };
                let page = client.summaries(&query).await.ok()?;
                let waits = page.runs.into_iter().filter_map(|run| run.waiting_for);
                let waits = waits.filter(|wait| wait.kind == "concurrency");
                let keys = waits.filter_map(|wait| wait.text).collect();
                Some((keys, page.total > PAGE_RUNS))
            }
            Self::Data(node) => {
                let filter = Filter {
                    statuses,
                    ..Filter::default()
                };
                let page = node.runtime().list(filter, Page::new(0, PAGE_RUNS));
                let page = page.await.ok()?;
                let mut keys = Vec::new();
                for (id, _) in &page.runs {
                    let run = self.run(*id).await;
                    let claim = run.as_ref().and_then(Run::queued_for);
                    keys.extend(claim.map(|claim| claim.key.to_string()));
                }
                Some((keys, page.total > PAGE_RUNS))
            }
        }
    }
}

/// Lines for people about the runs that these waits block. `option` names the place for other commands.
pub(super) async fn notes(waits: &[OpenWait], source: Source<'_>, option: &str) -> Vec<String> {
    let (mut lines, mut has_pending) = (Vec::new(), false);
    if waits.is_empty() {
        return lines;
    }
    let reading = Box::pin(async {
        let (keys, has_more) = source.queued().await.unwrap_or_default();
        has_pending = has_more || !keys.is_empty();
        let mut seen = BTreeSet::new();
        for wait in waits {
            let mut next = Some(wait.run_id);
            while let Some(id) = next.filter(|id| seen.insert(*id))
                && let Some(run) = source.run(id).await
            {
                lines.extend(queued_behind(&run, &keys, has_more));
                next = run.parent().map(|order| order.parent);
                lines.extend(next.map(|parent| format!("run {id} blocks its parent {parent}")));
            }
        }
    });
    if tokio::time::timeout(READING, reading).await.is_err() {
        lines.push("not all runs were checked for the runs that they block".to_owned());
    }
    if has_pending {
        lines.push(format!(
            "hint: to list the queued runs: crane runs list --status pending{option}"
        ));
    }
    lines
}

/// A line for each key of `run` that is among the `keys` of queued runs.
fn queued_behind(run: &Run, keys: &[String], has_more: bool) -> Vec<String> {
    let at_least = if has_more { "at least " } else { "" };
    let lines = run.claims(run.round).filter_map(|claim| {
        let (id, key) = (run.id, &*claim.key);
        let count = keys.iter().filter(|queued| *queued == key).count();
        let runs = if count == 1 { "run" } else { "runs" };
        (count > 0)
            .then(|| format!("run {id} blocks {at_least}{count} {runs} queued for the key {key:?}"))
    });
    lines.collect()
}

//! Finds the runs that a wait in `crane waits` blocks: the parents of the waiting run, and the runs that are queued
//! behind any of these for a concurrency key or in a thread. A *claim* is a run's request for a slot under a
//! concurrency key, and a *turn* is one run of a thread.

use std::collections::BTreeSet;
use std::time::Duration;

use crane_client::{Client, OpenWait, RunQuery};
use crane_core::concurrency::Claim;
use crane_core::limits::PAGE_RUNS;
use crane_core::{RunId, RunStatus};

/// How long runs are read for the notes; the list of waits does not depend on them.
const READING: Duration = Duration::from_secs(2);

/// A key, and whether it is the name of a schedule. All plans share concurrency keys, but a schedule with the same
/// name has a queue of its own.
type Key = (String, bool);

fn key_of(claim: &Claim) -> Key {
    (claim.key.to_string(), claim.of_schedule)
}

/// Reads the newest pending runs. Returns the concurrency key of each one that is queued for a key, the turn that each
/// queued message of a thread waits for, and whether there are more pending runs.
async fn queued(client: &Client) -> Option<(Vec<Key>, Vec<RunId>, bool)> {
    let query = RunQuery {
        statuses: vec![RunStatus::Pending],
        limit: PAGE_RUNS,
        ..RunQuery::default()
    };
    let page = client.summaries(&query).await.ok()?;
    let (mut keys, mut turns) = (Vec::new(), Vec::new());
    for run in page.runs {
        if let Some(turn) = run.waiting_for.as_ref().and_then(|wait| wait.turn) {
            turns.extend(run.joined.is_none().then_some(turn));
            continue;
        }
        let wait = run.waiting_for.filter(|wait| wait.kind == "concurrency");
        let Some(key) = wait.and_then(|wait| wait.text) else {
            continue;
        };
        // A scheduled run can be queued for its schedule or for a concurrency key, and its summary does not show which.
        if run.scheduled_at.is_none() {
            keys.push((key, false));
        } else if let Ok(run) = Box::pin(client.folded(run.run_id)).await {
            keys.extend(run.queued_for().map(key_of));
        }
    }
    Some((keys, turns, page.total > PAGE_RUNS))
}

/// The notes that tell the user which runs these waits block. `option` holds the command-line options with which a
/// suggested command reaches the same server or data directory.
pub(super) async fn notes(waits: &[OpenWait], client: &Client, option: &str) -> Vec<String> {
    let (mut lines, mut has_pending) = (Vec::new(), false);
    if waits.is_empty() {
        return lines;
    }
    let reading = Box::pin(async {
        let (keys, turns, has_more) = queued(client).await.unwrap_or_default();
        has_pending = has_more || !keys.is_empty() || !turns.is_empty();
        let mut seen = BTreeSet::new();
        for wait in waits {
            let mut next = Some(wait.run_id);
            while let Some(id) = next.filter(|id| seen.insert(*id))
                && let Ok(run) = Box::pin(client.folded(id)).await
            {
                lines.extend(queued_behind(id, run.claims(run.round), &keys, has_more));
                if turns.contains(&id) {
                    lines.push(format!("run {id} blocks the later messages of its thread"));
                }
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

/// A line for each of the `claims` of a run that is among the `keys` of queued runs.
fn queued_behind<'a>(
    id: RunId,
    claims: impl Iterator<Item = &'a Claim>,
    keys: &[Key],
    has_more: bool,
) -> Vec<String> {
    let at_least = if has_more { "at least " } else { "" };
    let lines = claims.filter_map(|claim| {
        let (held, key) = (key_of(claim), &*claim.key);
        let count = keys.iter().filter(|queued| **queued == held).count();
        let runs = if count == 1 { "run" } else { "runs" };
        (count > 0)
            .then(|| format!("run {id} blocks {at_least}{count} {runs} queued for the key {key:?}"))
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_a_schedule_when_it_has_the_name_of_the_key() {
        let claim = Claim {
            key: "report".into(),
            of_schedule: false,
            limit: 1,
            max_queued: 9,
            cancels: false,
        };
        let keys = [false, true, true].map(|of_schedule| ("report".to_owned(), of_schedule));
        let lines = queued_behind(
            RunId::from_bytes([0; 16]),
            std::iter::once(&claim),
            &keys,
            false,
        );
        assert!(lines[0].contains("blocks 1 run queued"), "{lines:?}");
    }
}

//! Which run `last` means for an approval or an answer: the one that waits for it.
//!
//! | runs that wait for it | `last` is |
//! |---|---|
//! | none | the newest run, which accepts an early answer or explains why it does not |
//! | one | that run; refused while a newer run could be meant that has not asked yet |
//! | several | refused |

use crane_client::{Client, OpenWait, RunQuery, WaitQuery};
use crane_core::limits::PAGE_RUNS;
use crane_core::run::view::Lineage;
use crane_core::{RunId, RunStatus};
use crane_router::WaitQuery as LocalQuery;
use crane_store::{Filter, Page};

use super::send::Sending;
use super::{local, remote};
use crate::cli::failure::Failure;
use crate::node::Node;
use crate::output::one_line;

/// Runs that are named when several wait.
const NAMED: usize = 10;
/// Longest question in that list, in characters.
const QUESTION_CHARS: usize = 100;

/// The statuses of runs that the user may mean before they ask.
const MAY_ASK: [RunStatus; 3] = [RunStatus::Pending, RunStatus::Running, RunStatus::Waiting];

/// The run of a data directory that gets the message.
pub(super) async fn in_data(node: &Node, sending: &Sending) -> Result<RunId, Failure> {
    let Some(kind) = sending.kind_for_last() else {
        return local::find(node, &sending.run).await;
    };
    let (mut waits, mut before) = (Vec::new(), None);
    loop {
        let query = LocalQuery {
            kinds: vec![kind],
            labels: Vec::new(),
            limit: PAGE_RUNS,
            before,
        };
        let page = node.router().waits(query).await;
        let page = page.map_err(|error| Failure::failed(error.to_string()))?;
        for wait in &page.waits {
            let wait = serde_json::from_str(wait.get());
            let wait = wait.map_err(|error| Failure::failed(error.to_string()))?;
            add(&mut waits, wait, sending);
        }
        before = page.next;
        if before.is_none() || waits.len() > NAMED {
            break;
        }
    }
    let filter = Filter {
        statuses: MAY_ASK.to_vec(),
        lineage: Lineage::TopLevel,
        ..Filter::default()
    };
    let active = node.runtime().list(filter, Page::new(0, 1)).await?;
    let mut newer = None;
    if let ([only], Some((id, run))) = (waits.as_slice(), active.runs.first()) {
        let asking = local::loaded(node, only.run_id).await?;
        newer = (*id != asking.id && run.created_at >= asking.created_at).then_some(*id);
    }
    match choose(&waits, newer)? {
        Some(id) => Ok(id),
        None => local::find(node, &sending.run).await,
    }
}

/// The run of a server that gets the message.
pub(super) async fn at_server(client: &Client, sending: &Sending) -> Result<RunId, Failure> {
    let Some(kind) = sending.kind_for_last() else {
        return remote::find(client, &sending.run).await;
    };
    let mut query = WaitQuery {
        kinds: vec![kind],
        limit: PAGE_RUNS,
        ..WaitQuery::default()
    };
    let mut waits = Vec::new();
    loop {
        let page = client.waits(&query).await?;
        for wait in page.waits {
            add(&mut waits, wait, sending);
        }
        query.before = page.next;
        if query.before.is_none() || waits.len() > NAMED {
            break;
        }
    }
    let query = RunQuery {
        statuses: MAY_ASK.to_vec(),
        limit: 1,
        ..RunQuery::default()
    };
    let active = client.summaries(&query).await?;
    let mut newer = None;
    if let ([only], Some(run)) = (waits.as_slice(), active.runs.first()) {
        let (id, asking) = (run.run_id, client.run(only.run_id).await?);
        newer = (id != asking.run_id && run.created_at >= asking.created_at).then_some(id);
    }
    match choose(&waits, newer)? {
        Some(id) => Ok(id),
        None => remote::find(client, &sending.run).await,
    }
}

/// Keeps the first wait of each run that the message fits. The waits of a run are listed together.
fn add(waits: &mut Vec<OpenWait>, wait: OpenWait, sending: &Sending) {
    let is_new = waits.last().is_none_or(|last| last.run_id != wait.run_id);
    if is_new && sending.fits(&wait) {
        waits.push(wait);
    }
}

/// The only run that waits, if any does. `newer` is a run that was created after it and may still ask.
fn choose(waits: &[OpenWait], newer: Option<RunId>) -> Result<Option<RunId>, Failure> {
    let problem = match (waits, newer) {
        ([], _) => return Ok(None),
        ([_], Some(newer)) => {
            format!("run {newer} is newer than the run that waits, and has not ended")
        }
        ([only], None) => return Ok(Some(only.run_id)),
        _ => "several runs are waiting".to_owned(),
    };
    let mut lines = vec![format!("`last` is ambiguous: {problem}; use an id")];
    lines.extend(waits.iter().take(NAMED).map(|wait| {
        let question = one_line(wait.text.as_deref().unwrap_or_default(), QUESTION_CHARS);
        format!("  {}  {}  {question}", wait.run_id, wait.step)
    }));
    if waits.len() > NAMED {
        lines.push("  ... `crane waits` lists all".to_owned());
    }
    Err(Failure::failed(lines.join("\n")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn refuses_when_a_newer_run_may_still_ask() {
        let [id, newer] = [1, 2].map(|time| RunId::from_time(time, [7; 10]));
        let wait = json!({
            "run_id": id, "step": "pay", "kind": "approval", "since": "2026-01-01T00:00:00Z", "labels": {},
        });
        let waits: [OpenWait; 1] = [serde_json::from_str(&wait.to_string()).unwrap()];
        assert_eq!(choose(&waits, None).unwrap(), Some(id));
        assert!(choose(&waits, Some(newer)).is_err());
        assert_eq!(choose(&[], Some(newer)).unwrap(), None);
    }
}

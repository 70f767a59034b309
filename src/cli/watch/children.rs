//! Finds the runs below a run that have a call in doubt. Such a call is settled in its own run, so a command that was
//! given the parent has to name that run.

use crane_client::Client;
use crane_core::{Run, RunId, StepStatus};

use super::repeats;

/// The most runs that are read below one run.
const READ_RUNS: usize = 100;

/// Runs with calls in doubt, at any depth below one run. A run that cannot be read is left out.
#[derive(Debug, Default)]
pub(in crate::cli) struct ChildrenInDoubt(pub(super) Vec<Run>);

impl ChildrenInDoubt {
    /// The children that stand in the way of the run's retry or of its undos. Most runs have none to read.
    pub(in crate::cli) async fn of(run: &Run, client: &Client) -> Self {
        Self::read(run, client, stopped_children).await
    }

    /// All children with calls in doubt, also those that are still running or have completed.
    pub(in crate::cli) async fn anywhere_below(run: &Run, client: &Client) -> Self {
        Self::read(run, client, all_children).await
    }

    /// `children` returns the runs to read below a run, the most likely ones last.
    async fn read(run: &Run, client: &Client, children: fn(&Run) -> Vec<RunId>) -> Self {
        let (mut unread, mut found) = (children(run), Vec::new());
        for _ in 0..READ_RUNS {
            let Some(id) = unread.pop() else { break };
            let Ok(child) = Box::pin(client.folded(id)).await else {
                continue;
            };
            unread.extend(children(&child));
            // A mark as checked settles nothing, so such a child still blocks its parent.
            if child.calls_in_doubt().next().is_some() || !child.ended_doubts().is_empty() {
                found.push(child);
            }
        }
        Self(found)
    }
}

/// The children that have ended in doubt, and if the run can be retried, all whose steps have failed or were cancelled.
fn stopped_children(run: &Run) -> Vec<RunId> {
    let unsettled = Vec::from_iter(run.steps_with_unsettled_child());
    let stopped = repeats::with_status(run, StepStatus::Failed)
        .chain(repeats::with_status(run, StepStatus::Cancelled))
        .filter(|step| run.status().is_reopenable() && unsettled.binary_search(step).is_err());
    let steps = stopped.chain(unsettled.iter().copied());
    steps.filter_map(|step| run.child(step)).collect()
}

fn all_children(run: &Run) -> Vec<RunId> {
    let mut steps = Vec::from_iter(repeats::steps(run).filter(|step| run.child(*step).is_some()));
    steps.sort_by_key(|step| run.step(*step).map(|it| it.status) != Some(StepStatus::Completed));
    steps.iter().filter_map(|step| run.child(*step)).collect()
}

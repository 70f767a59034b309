//! Finds the runs below a run that have a call in doubt. Such a call is settled in its own run, so a command that
//! was given the parent has to name that run.

use crane_client::Client;
use crane_core::{Address, Run, StepIndex, StepStatus};

use super::repeats;

/// The most runs that are read below one run.
const READ_RUNS: usize = 100;

/// A run at any depth below another.
#[derive(Debug)]
pub(in crate::cli) struct Descendant {
    /// The step of the top run that leads to it, and by which `--repeat` names its calls.
    pub(in crate::cli) via: Address,
    pub(in crate::cli) run: Run,
}

/// Runs with calls in doubt, at any depth below one run. A run that cannot be read is left out.
#[derive(Debug, Default)]
pub(in crate::cli) struct ChildrenInDoubt(Vec<Descendant>);

impl ChildrenInDoubt {
    /// The children that stand in the way of the run's retry or of its undos, or all if it is held. Most runs have none
    /// to read.
    pub(in crate::cli) async fn of(run: &Run, client: &Client) -> Self {
        match run.first_held() {
            Some(_) => Self::anywhere_below(run, client).await,
            None => Self(read(run, client, stopped_children).await),
        }
    }

    /// All children with calls in doubt, also those that are still running or have completed.
    pub(in crate::cli) async fn anywhere_below(run: &Run, client: &Client) -> Self {
        Self(read(run, client, all_children).await)
    }

    pub(in crate::cli) fn runs(&self) -> impl Iterator<Item = &Run> {
        self.0.iter().map(|child| &child.run)
    }

    /// The children below one of these steps of the top run.
    pub(in crate::cli) fn below(&self, steps: &[String]) -> Vec<&Descendant> {
        let is_named = |child: &&Descendant| steps.iter().any(|step| step == child.via.as_str());
        self.0.iter().filter(is_named).collect()
    }
}

/// `children` returns the steps whose child runs are to be read, the most likely ones last.
async fn read(run: &Run, client: &Client, children: fn(&Run) -> Vec<StepIndex>) -> Vec<Descendant> {
    let steps = children(run).into_iter();
    let mut unread =
        Vec::from_iter(steps.filter_map(|step| Some((run.address(step)?, run.child(step)?))));
    let mut found = Vec::new();
    for _ in 0..READ_RUNS {
        let Some((via, id)) = unread.pop() else { break };
        let Ok(run) = Box::pin(client.folded(id)).await else {
            continue;
        };
        let steps = children(&run).into_iter();
        unread.extend(steps.filter_map(|step| Some((via.clone(), run.child(step)?))));
        if has_doubts(&run) {
            found.push(Descendant { via, run });
        }
    }
    found
}

/// A mark as checked settles nothing, so such a child still blocks its parent.
fn has_doubts(run: &Run) -> bool {
    run.calls_in_doubt().next().is_some() || !run.ended_doubts().is_empty()
}

/// The children that have ended in doubt, and if the run can be retried, all whose steps have failed or were cancelled.
fn stopped_children(run: &Run) -> Vec<StepIndex> {
    let unsettled = Vec::from_iter(run.steps_with_unsettled_child());
    let stopped = repeats::with_status(run, StepStatus::Failed)
        .chain(repeats::with_status(run, StepStatus::Cancelled))
        .filter(|step| run.status().is_reopenable() && unsettled.binary_search(step).is_err());
    stopped.chain(unsettled.iter().copied()).collect()
}

fn all_children(run: &Run) -> Vec<StepIndex> {
    let mut steps = Vec::from_iter(repeats::steps(run).filter(|step| run.child(*step).is_some()));
    steps.sort_by_key(|step| run.step(*step).map(|it| it.status) != Some(StepStatus::Completed));
    steps
}

//! Finds the child runs that stand in the way of their parent's retry, and says how to get past them.
//!
//! A parent's retry does not reopen a child in which it would repeat a call with an unknown outcome, so the parent's
//! step would only fail again. A person retries that child first, and says there what has happened to the call.

use crane_client::Client;
use crane_core::{Run, RunId, StepStatus};

use super::{advice, repeats};

/// The most runs that are read below one run.
const READ_RUNS: usize = 100;
/// The most children whose commands are printed.
const NAMED: usize = 3;

/// The runs below an ended run that a person must retry before it.
#[derive(Debug, Default)]
pub(in crate::cli) struct BlockingChildren(Vec<Run>);

impl BlockingChildren {
    /// Reads the runs below the failed and cancelled steps. One that cannot be read only makes the advice less exact.
    pub(in crate::cli) async fn of(run: &Run, client: &Client) -> Self {
        let (mut unread, mut found) = (stopped_children(run), Vec::new());
        for _ in 0..READ_RUNS {
            let Some(id) = unread.pop() else { break };
            let Ok(child) = Box::pin(client.folded(id)).await else {
                continue;
            };
            unread.extend(stopped_children(&child));
            if child.status().is_reopenable() && advice::unknown_outcomes(&child, "").is_some() {
                found.push(child);
            }
        }
        // A run was read before those below it, and is retried after them.
        found.reverse();
        Self(found)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, id: RunId) -> bool {
        self.0.iter().any(|child| child.id == id)
    }

    /// A warning with the commands for each of the first children.
    pub(super) fn warnings(&self, option: &str) -> Vec<String> {
        let warnings = self.0.iter().take(NAMED).filter_map(|child| {
            let advice = advice::unknown_outcomes(child, option)?;
            Some(format!("warning: in the child run {}, {advice}", child.id))
        });
        let others = Vec::from_iter(self.0.iter().skip(NAMED).map(|child| child.id.to_string()));
        let others = (!others.is_empty()).then(|| {
            let ids = others.join(", ");
            format!("warning: `crane runs show` has such commands for these child runs too: {ids}")
        });
        warnings.chain(others).collect()
    }
}

/// The children of the steps that have failed or were cancelled, if the run can be retried.
fn stopped_children(run: &Run) -> Vec<RunId> {
    let steps = repeats::with_status(run, StepStatus::Failed)
        .chain(repeats::with_status(run, StepStatus::Cancelled));
    match run.status().is_reopenable() {
        true => steps.filter_map(|step| run.child(step)).collect(),
        false => Vec::new(),
    }
}
